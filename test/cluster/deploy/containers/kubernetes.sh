# The steps of the Kubernetes deployment.
nodes=$(echo wss://shop-{0,1,2}.shop.shop.svc.cluster.local:7101 | tr ' ' ,)
status() { kubectl -n shop exec shop-0 -- dtp status "$@"; }
# The lab has no registry.
docker() {
  if [ "$1" = push ]; then command docker save "$2" | ctr -a /run/k.sock -n k8s.io images import -; else command docker "$@"; fi
}
share_machine() {
  echo "patches: [{ target: { kind: StatefulSet }, patch: '[{ \"op\": \"remove\", \"path\": \"/spec/template/spec/affinity\" }]' }]" >>kustomization.yaml
}

step_start() { . $recipe/start-kubernetes.sh; }

step_install() {
  commands=$(printed --cluster shop --namespace shop --image dtp:new --cpus 0.2 --processes 2 --backup)
  share_machine
  eval "$commands"
  manual 'Running commands'
}

stop_member() {
  signal STOP shop-1-2
  await says 'shop-1-2 has not responded' kubectl -n shop logs shop-1
  sh update.sh
  says '^0$' kubectl -n shop get pod shop-1 --output 'jsonpath={..restartCount}'
}
step_stuck_member() { under_load fault stop_member; }

step_remove() {
  kubectl delete namespace shop
  rm -r "$project"
}

step_install_earlier() {
  commands=$(package=old printed --cluster shop --namespace shop --image dtp:old --encrypt --storage 100Gi --cpus 200m | sed '/update.sh/q')
  share_machine
  kubectl create namespace shop
  kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted
  eval "$commands"
}

upgrade() {
  commands=$(printed --image dtp:new --memory 512Mi --backup --force)
  eval "$commands"
  sh admin.sh upgrade --finish
}
step_upgrade() { under_load planned upgrade; }

kill_node() {
  signal KILL shop-0
  await says '^1$' kubectl -n shop get pod shop-0 --output 'jsonpath={..restartCount}'
  sh update.sh
}
step_kill() { under_load fault kill_node; }
step_lose_volume() { under_load fault manual 'A lost volume'; }
step_larger_volumes() { under_load planned manual 'Larger volumes'; }

# The evicted pods have no other machine to go to.
drain_machine() {
  kubectl drain machine --pod-selector app.kubernetes.io/name=dtp-cluster &
  local drain=$!
  await says SchedulingDisabled kubectl get node machine
  kubectl uncordon machine
  wait $drain
  sh update.sh
}
step_drain_machine() { under_load planned drain_machine; }

# The member is removed before the configuration lists it.
grow_and_shrink() {
  manual 'Adding a pod'
  await has_members 4
  manual 'Removing a pod'
  await says '^OK: 3 of 3' status
}
step_grow_and_shrink() { under_load planned grow_and_shrink; }

grow() {
  says 'No member has a zone' status
  kubectl label node machine topology.kubernetes.io/zone=a
  sh update.sh
  says 'does not survive the loss of a zone' status
  for at in 1 2; do kubectl -n shop label pod shop-$at topology.kubernetes.io/zone=zone_$at; done
  manual 'Adding a pod'
  await has_members 4
  says 'survives the loss of any one zone$' status
  kubectl label node machine topology.kubernetes.io/zone-
  sh admin.sh change --write-config
  manual 'Updating pods'
  await says '^OK: 4 of 4' kubectl -n shop exec shop-3 -- dtp status
}
step_grow() { under_load planned grow; }

step_shrink() {
  under_load planned manual 'Removing a pod'
  await says '^OK: 3 of 3' status
}

step_restore() {
  manual 'Restoring in Kubernetes'
  audit
  under_load planned await says 'continuously since' status
}

step_lose_majority() {
  # The survivor has every write, so none may be lost.
  sh admin.sh verify --repair
  manual 'A lost majority'
  audit
  await says '^OK: 3 of 3' status
  await says 'continuously since' status
}
