#!/bin/bash
# Turns the minimal Debian in ./tree into the guest's system, and writes it to ./disk.
# Run it in a mount namespace of its own. Arguments: the program node, and npm's folder.
set -euo pipefail
tree=$PWD/tree

machine='linux-image-cloud-amd64 tiny-initramfs systemd-sysv udev dbus kmod iproute2 procps openssh-server sudo'
guide='curl libatomic1 openssl'
containers='docker.io docker-cli docker-compose containerd containernetworking-plugins nftables'
stand_ins='haproxy redis-server postgresql default-jre-headless'
install="install --yes --quiet --no-install-recommends $machine $guide $containers $stand_ins"

# The host's apt downloads, because only it knows the host's proxies.
for command in update "$install --download-only"; do
  apt-get -o Dir::State="$tree/var/lib/apt" -o Dir::State::status="$tree/var/lib/dpkg/status" \
    -o Dir::Cache="$tree/var/cache/apt" -o Dir::Etc::SourceList="$tree/etc/apt/sources.list" \
    -o Dir::Etc::SourceParts=- -o Dir::Etc::TrustedParts="$tree/etc/apt/trusted.gpg.d" \
    -o APT::Sandbox::User=root $command
done

put() { install -D --mode "${2:-644}" /dev/stdin "$tree$1"; }
in_tree() { unshare --net chroot "$tree" env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive "$@"; }

mount --types proc proc "$tree/proc"
printf '%s\n' '#!/bin/sh' 'exit 101' | put /usr/sbin/policy-rc.d 755
echo 'create_main_cluster = false' | put /etc/postgresql-common/createcluster.d/none.conf
printf '%s\n' force-unsafe-io path-exclude=/usr/share/{doc,locale}/\* |
  put /etc/dpkg/dpkg.cfg.d/guest
# This hook would choose the modules for the host's disk.
in_tree dpkg-divert --no-rename --divert /etc/unused-hook --add /etc/kernel/postinst.d/tiny-initramfs
in_tree apt-get $install --no-download
in_tree apt-get clean
in_tree mktirfs -m no -M no --include-modules=ext4,virtio_blk,virtio_pci -o /initrd "$(ls "$tree/usr/lib/modules")"
in_tree systemctl disable containerd docker{,.socket} haproxy postgresql redis-server
in_tree systemctl mask getty.target timers.target systemd-logind ldconfig
in_tree systemctl enable systemd-networkd
umount "$tree/proc"

# Debian's Node is too old. These are the paths of Node's own archive.
put /usr/local/bin/node 755 <"$1"
mkdir -p "$tree/usr/local/lib/node_modules"
cp --archive "$2" "$tree/usr/local/lib/node_modules/npm"
ln -s ../lib/node_modules/npm/bin/npm-cli.js "$tree/usr/local/bin/npm"

echo guest | put /etc/hostname
echo '127.0.0.1 localhost guest' | put /etc/hosts
echo 'nameserver 127.0.0.1' | put /etc/resolv.conf
# systemd loads the units in /opt before it reads fstab.
printf '%s\n' '#!/bin/sh -e' 'mount -t ext4 /dev/vdb /opt' 'mount -t ext4 -r /dev/vdc /media' 'exec /sbin/init' |
  put /start 755
printf '%s\n' '[Match]' Name=eth0 '[Network]' Address=10.0.2.{15..17}/24 Gateway=10.0.2.2 LinkLocalAddressing=no |
  put /etc/systemd/network/guest.network
printf '%s\n' 'AuthorizedKeysFile /opt/test/login.pub' 'StrictModes no' 'PasswordAuthentication no' 'UsePAM no' |
  put /etc/ssh/sshd_config.d/guest.conf

cp "$tree"/boot/vmlinuz-* kernel
mv "$tree/initrd" initrd
mke2fs -q -t ext4 -d "$tree" disk 16G
