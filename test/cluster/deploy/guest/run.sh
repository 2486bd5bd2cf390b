#!/bin/sh
# Tries the files of dtp init --for systemd in a Debian guest without a network. See test/contributing.md.
# Each argument is one boot, and lists its steps. "prepare" makes a new guest instead.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=$here/../../../..
cache=${XDG_CACHE_HOME:-$HOME/.cache}/dtp-cluster/guest
work=$cache/run
processor='-machine accel=kvm:tcg'
# With -icount, the guest’s clock counts instructions, so slow emulation does not make the nodes time out.
[ -z "${DTP_CLUSTER_EMULATE:-}" ] || processor='-accel tcg -icount shift=0'

# Does what needs the registry, and what an operator does on their own machine.
prepare() (
  [ -f "$cache/root.img" ] || sh "$here/base-image.sh" "$cache"
  rm -rf "$work"
  mkdir -p "$work/files/shop"
  cd "$work/files"
  npm --prefix "$root" run --silent build
  npm pack --silent --ignore-scripts "$root"
  npm install --prefix "$PWD/opt/dtp" --prefer-offline --no-audit --no-fund ./dtp-cluster-*.tgz
  cp "$(node --print process.execPath)" node
  PATH=$PWD/opt/dtp/node_modules/.bin:$PATH
  cd shop
  echo '{}' >package.json
  dtp init --for systemd --cluster shop --machines 127.0.0.1,127.0.0.2,127.0.0.3 --encrypt >/dev/null
  cp -a deploy/systemd ../grown
  cd ../grown
  member='{ "id": "n1-2", "url": "wss://127.0.0.1:7102", "machine": "machine-1", "zone": "machine-1" },'
  sed -i "/\"id\": \"n3\"/a $member" cluster.config.json
  dtp certs >/dev/null
  dtp init --for systemd --gateway --force >/dev/null
  qemu-img create -q -f qcow2 -F raw -b "$cache/root.img" "$work/root.qcow2"
)

boot() {
  cp "$here/steps.sh" "$root/docs/deployment.md" "$work/files"
  rm -f "$work/files.img"
  mkfs.ext4 -q -d "$work/files" "$work/files.img" 1G >/dev/null
  timeout --foreground 1800 qemu-system-x86_64 $processor -smp 1 -m 4G -nic none \
    -nodefaults -display none -serial stdio -no-reboot -device virtio-rng-pci \
    -drive "file=$work/root.qcow2,if=virtio" -drive "file=$work/files.img,if=virtio,format=raw,readonly=on" \
    -kernel "$cache/vmlinuz" -initrd "$cache/initrd.img" \
    -append "root=/dev/vda rw console=ttyS0 quiet panic=-1 norandmaps mitigations=off \
      systemd.show_status=no systemd.mask=getty.target \
      systemd.unit=multi-user.target systemd.wants=kernel-command-line.service \
      systemd.run=\"mount -r /dev/vdb /mnt\" systemd.run=\"sh /mnt/steps.sh $1\"" </dev/null | tee "$work/console.log"
  grep -q "^passed: ${1##* } " "$work/console.log"
}

[ $# -gt 0 ] || set -- prepare 'install kill refill' 'reboot restart power_cut' 'recovery backup grow drain'
for steps; do
  if [ "$steps" = prepare ]; then prepare; else boot "$steps"; fi
done
echo 'All steps passed.'
