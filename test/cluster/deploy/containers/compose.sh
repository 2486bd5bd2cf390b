# The steps of the Compose deployment.
nodes=$(echo wss://127.0.0.1:710{1,2,3,4} | tr ' ' ,)
export DTP_NODES=$nodes DTP_TLS_CERTIFICATE=certs/user.administrator.pem
status() { dtp status "$@"; }
lose_volume() {
  docker compose kill n2
  docker compose rm --force n2
  docker volume rm shop_n2
  docker compose up --wait --wait-timeout 600 n2
}

step_install() {
  commands=$(printed --cluster shop --backup --memory 512M --cpus 0.5)
  eval "$commands"
}

step_small_containers() {
  # Within the lab, all containers together would have the weight of one process.
  echo 3072 >/sys/fs/cgroup/cpu/docker/cpu.shares
  (client heavy-load)
  under_load fault lose_volume
  dtp verify --timeout 60000
  for node in n1 n2 n3; do
    says '^0 false 512000000$' docker inspect --format '{{.RestartCount}} {{.State.OOMKilled}} {{.HostConfig.Memory}}' "shop-$node-1"
  done
  status --json | node -e 'assert(JSON.parse(fs.readFileSync(0)).nodes.every(({ epoch }) => epoch === 1))'
  says 'memory limit is 200 MiB' docker run --rm --memory 200m --user 0 --volume "$PWD:/etc/dtp:ro" shop-n1 node --id n1 --listen :7101
  echo 1024 >/sys/fs/cgroup/cpu/docker/cpu.shares
}

step_remove() {
  docker compose down --volumes
  rm -r "$project"
}

step_install_earlier() {
  package=old dtp init --for compose --cluster shop
  docker compose up --build --detach
  await has_members 3
}

upgrade() {
  manual 'Updating containers' 's/--force/& --backup/'
  dtp user add dtp-backup --role admin --certificate
  dtp upgrade --finish
}
step_upgrade() { under_load planned upgrade; }

step_edit() {
  sed -i 's/"cluster": "shop",/& "history": { "windowMs": 600000 },/' cluster.config.json
  under_load planned manual 'Updating containers'
  for node in n1 n2 n3; do says 600000 docker compose exec $node cat cluster.config.json; done
}

kill_node() {
  signal KILL n1
  await says '^1 healthy' docker inspect --format '{{.RestartCount}} {{.State.Health.Status}}' shop-n1-1
}
step_kill() { under_load fault kill_node; }
step_lose_volume() { under_load fault lose_volume; }

grow() {
  manual 'Adding a container'
  await has_members 4
  dtp change --write-config
  manual 'Updating containers'
  await says '^OK: 4 of 4' status
}
step_grow() { under_load planned grow; }

step_shrink() {
  under_load planned manual 'Removing a container' "s/n4/$(docker compose config --services | sort | tail -n 1)/"
  await says '^OK: 3 of 3' status
}

step_restore() {
  manual 'Restoring in Compose'
  audit
  under_load planned await says 'continuously since' status
}
