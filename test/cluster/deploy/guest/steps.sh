#!/bin/sh
# Runs inside the guest of run.sh. The three machines of docs/deployment.md are addresses on its loopback.
set -eu
grep -q /mnt/steps.sh /proc/cmdline || { echo 'This script is for the guest. Use run.sh.' >&2; exit 64; }
exec >/dev/ttyS0 2>&1
trap '[ $? -eq 0 ] || { echo "FAILED: $step"; journalctl -b -u "dtp-*" -n 70 -o short-monotonic | cut -c 1-400; }' EXIT
cd /mnt/shop/deploy/systemd
export DTP_TLS_CERTIFICATE="$PWD/certs/user.administrator.pem" SYSTEMD_PAGER= TERM=dumb
data=/var/lib/dtp/shop

dtp() { /opt/dtp/node_modules/.bin/dtp "$@" --timeout 60000; }
property() { systemctl show --value --property "$2" "dtp-shop@$1"; }
has() { [ "$(property "$1" "$2")" = "$3" ]; }
not() { ! "$@"; }
logged() { journalctl -b -o cat -u "$1" | grep -q "$2"; }
node_pid() { grep -vx "$(property "$1" MainPID)" "/sys/fs/cgroup$(property "$1" ControlGroup)/cgroup.procs"; }
equal() { [ "$1" = "$2" ] || { echo "Expected $2, but got $1"; exit 1; }; }

eventually() {
  deadline=$(($(date +%s) + 240))
  until "$@"; do
    [ "$(date +%s)" -lt $deadline ] || { echo "Timed out: $*"; exit 1; }
    sleep 3
  done
}

ready() { eventually curl -sf -m 20 -o /dev/null "http://$1/readyz"; }
all_ready() { for at in 1 2 3; do ready 127.0.0.$at:7101; done; }

step_install() {
  systemctl --version | head -n 1
  systemd-detect-virt
  cp -a /mnt/opt/dtp /opt
  # Node.js is not on the path of the services yet.
  not sudo sh machines/127.0.0.1/install.sh
  systemctl stop dtp-shop@n1
  cp /mnt/node /usr/local/bin
  for folder in machines/*/; do (umask 077 && cd "$folder" && sudo sh install.sh); done
  all_ready
  dtp set first 1
}

step_kill() {
  before=$(property n2 InvocationID)
  kill -KILL "$(node_pid n2)"
  eventually not has n2 InvocationID "$before"
  dtp set killed 2
  all_ready
  before=$(property n1 InvocationID)
  kill -TERM "$(node_pid n1)"
  eventually not has n1 InvocationID "$before"
  all_ready
}

step_refill() {
  systemctl stop dtp-shop@n3
  equal "$(property n3 Result)" success
  for file in "$data"/n3/journal/*; do printf '%056d' 0 | dd of="$file" bs=8 seek=1 conv=notrunc status=none; done
  systemctl start dtp-shop@n3
  all_ready
  ls $data/n3/damaged
  dtp verify
}

step_reboot() {
  journalctl -b -1 -o cat -u dtp-shop@n2 | tail -n 5 | grep 'Deactivated successfully'
  all_ready
  equal "$(dtp get first)" 1
}

# As in an upgrade, the package is replaced under the running nodes.
step_restart() {
  all_ready
  before=$(node_pid n1)
  rm -r /opt/dtp/node_modules/dtp-cluster
  cp -a /mnt/opt/dtp/node_modules/dtp-cluster /opt/dtp/node_modules
  sudo sh machines/127.0.0.1/install.sh
  equal "$(node_pid n1)" "$before"
  dtp restart --rolling
  not kill -0 "$before" 2>/dev/null
}

# The reset drops the guest's page cache, and ends the boot.
step_power_cut() {
  dtp set last 3
  passed
  echo b >/proc/sysrq-trigger
}

step_recovery() {
  all_ready
  equal "$(dtp get last)" 3
}

# Writes a file as the manual shows it.
from_manual() { sed -n "\|^# $1|,/^\`/p" /mnt/deployment.md | sed '$d; s/10\.0\.0\./127.0.0./g' >"$1"; }

step_backup() {
  all_ready
  token=$(dtp user add backup --role admin)
  install -D -m 644 certs/authority.pem /etc/dtp/backup/authority.pem
  (umask 077 && from_manual /etc/dtp/backup/shop.env)
  sed -i "s|<the token>|$token|; s|<the content.*|$(cat certs/encryption.master.key)|" /etc/dtp/backup/shop.env
  from_manual /etc/systemd/system/dtp-shop-backup.service
  systemctl enable --now dtp-shop-backup
  eventually logged dtp-shop-backup 'is up to date'
  dtp set streamed 4
  systemctl disable --now dtp-shop-backup
  journalctl -b -o cat -u dtp-shop-backup
  equal "$(systemctl show --value --property Result dtp-shop-backup)" success
  (
    export DTP_ENCRYPTION_KEY_FILE="$PWD/certs/encryption.master.key"
    cd /tmp
    unset DTP_TLS_CERTIFICATE
    dtp restore-cluster /var/lib/dtp-backup/shop --data /tmp/restored
    equal "$(dtp get streamed --data /tmp/restored)" 4
  )
}

# The first machine gets a second member and a gateway.
step_grow() {
  all_ready
  sudo sh /mnt/grown/machines/127.0.0.1/install.sh --join wss://127.0.0.2:7101
  eventually curl -sf -m 20 -o /dev/null --cacert certs/authority.pem https://127.0.0.1:8000/readyz
  systemctl disable --now dtp-shop-gateway
  ready 127.0.0.1:7102
  eventually logged dtp-shop@n1-2 '"event":"joined"'
}

# A removed node must not be restarted for ever.
step_drain() {
  dtp drain n1-2 --yes
  eventually has n1-2 SubState failed
  equal "$(property n1-2 ExecMainStatus)" 73
  systemctl disable dtp-shop@n1-2
}

passed() { echo "passed: $step after $(cut -d . -f 1 /proc/uptime) s"; }
for step; do
  "step_$step"
  passed
done
