"""The Python side of the gateway's tests: client.py <share | transfer> <endpoint>."""
import sys
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import boto3
from botocore.config import Config

db = boto3.resource("dynamodb", endpoint_url=sys.argv[2], config=Config(retries={"max_attempts": 20}))
client = db.meta.client


def share() -> None:
    table = db.Table("account")
    item = table.get_item(Key={"id": "typescript"})["Item"]
    expected = {"id": "typescript", "balance": 2**70, "opened": "1970-01-01T00:00:00.000Z", "tags": {"grün"}}
    assert item == expected, item
    table.put_item(Item={"id": "python", "rate": Decimal("0.12345678901234567890123"), "lines": [Decimal("0.1"), None]})
    try:
        table.put_item(Item={"id": "python", "balance": "much"})
    except client.exceptions.ClientError as error:
        print(error)


def adding(name: str, amount: int) -> dict:
    return {"TableName": "account", "Key": {"id": name}, "UpdateExpression": "ADD n :n", "ExpressionAttributeValues": {":n": amount}}


def pay(number: int) -> int:
    job = {"TableName": "dtp.queue.mails", "Item": {"message": number}}
    client.transact_write_items(TransactItems=[{"Update": adding("alice", -1)}, {"Update": adding("bob", 1)}, {"Put": job}])
    return client.update_item(**adding("python", 1), ReturnValues="ALL_NEW")["Attributes"]["n"]


def transfer() -> None:
    with ThreadPoolExecutor(4) as pool:
        counts = sorted(pool.map(pay, range(100)))
    assert counts == list(range(1, 101)), counts


{"share": share, "transfer": transfer}[sys.argv[1]]()
