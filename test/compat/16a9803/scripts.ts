/**
 * Scripts that use the commands which 0.2.0 added. record.ts runs them with the release and writes scripts.json;
 * scripts.long.test.ts runs them with the current commands and compares exit codes and JSON fields.
 */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { freePorts } from '../../../bench/free-ports.ts';
import type { Script } from '../transcript.ts';

const keys: Script['run'] = async (shell) => {
  await shell.up();
  writeFileSync(path.join(shell.directory, 'note.txt'), 'text of a file');
  await shell.dtp('set [["order","bob"],1] 1 [["order","bob"],2] 2 ["user","ann"] {"age":30} user:7 true');
  await shell.dtp('set session 1 --expire 2100-01-01T00:00:00Z');
  await shell.dtp('set note --file note.txt --string');
  await shell.dtp('set photo --file note.txt --bytes');
  await shell.dtp('get session note photo');
  const [{ version }] = await shell.dtp('get photo --file copy.txt');
  await shell.dtp('set user:7 false');
  await shell.dtp(`get user:7 --at ${version}`);
  await shell.dtp('list [["order","bob"]] --reverse');
  await shell.dtp('list --starts-with user: --keys-only');
  await shell.dtp(`list --start session --end user:8 --at ${version} --limit 3`);
  await shell.dtp('count --prefix user');
  await shell.dtp('count --at 2001-01-01T00:00:00Z');
  const [{ cursor }] = await shell.dtp(`watch --starts-with user: --from ${version} --limit 1`);
  await shell.dtp('delete user:7');
  await shell.dtp(`watch --starts-with user: --from ${cursor} --limit 1 --keys-only`);

  await shell.dtp('export all.jsonl');
  await shell.dtp(`export users.csv --prefix user --separator ; --decimal comma --at ${version} --overwrite`);
  await shell.dtp('backup full');
  await shell.dtp('delete --prefix user --dry-run');
  await shell.dtp('delete --prefix user');
  await shell.dtp('backup later --since full');
  await shell.dtp('backup --verify later');
  await shell.dtp('backup series --keep 2 --full-every 2');
  await shell.dtp('backup --list series');
  await shell.dtp('backup --verify absent');
  await shell.dtp(`restore-keys --prefix user --at ${version} --dry-run`);
  await shell.dtp('restore-keys full --prefix user --overwrite --delete-new');
  await shell.dtp('restore-cluster full');
  // Both are refused: no range is named, and the cluster then has other data than the backup.
  await shell.dtp('delete --everything');
  await shell.dtp('restore-cluster later');
  await shell.dtp('import all.jsonl --dry-run');
  await shell.dtp('import users.csv --keep-existing');

  const table = 'title\n007;1,5;01/02/25 12:00\n008;2,5\ntotal;4\n';
  writeFileSync(path.join(shell.directory, 'people.txt'), table);
  await shell.dtp(
    'import people.txt --format csv --key id --prefix person --columns id,size,born --from-line 2 --to-line 3',
    '--separator ; --decimal comma --type id=text --date-order dmy --zone Europe/Berlin --first-year 1950',
    '--encoding utf-8 --short-rows --overwrite',
  );
  await shell.dtp('list');
};

const members: Script['run'] = async (shell) => {
  await shell.up();
  await shell.dtp('set greeting "hello"');
  await shell.dtp('status');
  await shell.dtp('upgrade');
  await shell.dtp('upgrade --finish');
  await shell.dtp('checkpoint --all --keep 2');
  await shell.dtp('restart n2 --wait 120');
  await shell.dtp('change --weight n1=2 --zone n1=a --dry-run');
  await shell.dtp('change --weight n1=2 --yes');
  await shell.dtp('abort-change --dry-run');

  const [joining, spare] = (await freePorts(2)).map((port) => `ws://127.0.0.1:${port}`);
  await shell.dtp(`replace n3 --with ${spare} --dry-run`);
  await shell.dtp('drain n3 --dead --replicas 2 --dry-run');
  await shell.join(`--id n4 --url ${joining} --weight 1 --zone b --data-directory joined`);
  await shell.dtp('drain n4 --yes');
  await shell.dtp('drain n9');
  await shell.dtp('change --write-config');
  await shell.dtp('get greeting');
};

const security: Script['run'] = async (shell) => {
  await shell.dtp('certs --days 30');
  await shell.dtp('certs node n2 --host localhost');
  await shell.dtp('certs user ann');
  await shell.dtp('certs renew');
  await shell.dtp('certs authority --new');
  await shell.dtp('certs list');
  await shell.up();

  const admin = '--tls-certificate certs/user.administrator.pem';
  await shell.dtp('get shop');
  await shell.dtp(`role set shop --read shop --write ["shop",1] --operate ${admin}`);
  await shell.dtp(`user add ann --role shop --certificate ${admin}`);
  const [{ token }] = await shell.dtp(`user add robot --role shop ${admin}`);
  const [{ id }] = await shell.dtp(`user token robot ${admin}`);
  await shell.dtp(`user token robot --revoke ${id} ${admin}`);
  await shell.dtp(`user list ${admin}`);
  await shell.dtp(`role list ${admin}`);
  await shell.dtp('set ["shop",1] 1 --tls-certificate certs/user.ann.pem --tls-authority certs/authority.pem');
  await shell.withVariables({ DTP_TOKEN: token }).dtp('get ["shop",1]');
  await shell.withVariables({ DTP_TOKEN: token }).dtp('set other 1');
  await shell.withVariables({ DTP_TLS_CERTIFICATE: 'certs/user.administrator.pem' }).dtp('status');
  await shell.dtp(`user change ann --no-role --revoke-certificates ${admin}`);
  await shell.dtp(`user remove robot ${admin}`);
  await shell.dtp(`role remove shop ${admin}`);
  await shell.dtp('user rescue --node n1');
};

const init: Script['run'] = async (shell) => {
  await shell.dtp('init --nodes 2');
};

export const scripts: Record<string, Script> = {
  keys: { nodes: 1, run: keys },
  members: { nodes: 3, run: members },
  security: { nodes: 1, isSecure: true, run: security },
  init: { nodes: 0, run: init },
};
