#!/bin/sh
# Builds a Debian system with systemd in the folder $1: root.img, vmlinuz and initrd.img. Run it as root on Debian.
set -eu
folder=$1
tree=$folder/tree
release=$(. /etc/os-release && echo "$VERSION_CODENAME")
mirror=$(apt-get indextargets --format '$(REPO_URI)' "Codename: $release" 'Label: Debian' | head -n 1)
: "${mirror:?apt knows no Debian mirror. Run apt-get update.}"

mkdir -p "$folder"
rm -rf --one-file-system "$tree"
debootstrap --variant=minbase \
  --include=systemd-sysv,udev,dbus,sudo,iproute2,curl,libatomic1,linux-image-cloud-amd64 "$release" "$tree" "$mirror"
# The guest has no network, so it needs nothing that names the mirror.
rm -rf "$tree/etc/apt/sources.list" "$tree/var/lib/apt/lists" "$tree/var/cache/apt" "$tree/var/log/bootstrap.log"
: >"$tree/etc/resolv.conf"
echo guest >"$tree/etc/hostname"
echo '127.0.0.1 localhost guest' >"$tree/etc/hosts"
cp -L "$tree/vmlinuz" "$tree/initrd.img" "$folder"
mkfs.ext4 -q -F -d "$tree" "$folder/unfinished.img" 8G
mv "$folder/unfinished.img" "$folder/root.img"
rm -rf --one-file-system "$tree"
