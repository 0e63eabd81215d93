#!/bin/bash
# Makes the guest a Kubernetes node. Arguments: the kubelet's port, and the image of the pods' sandboxes.
set -eu
cd /opt/test
address=10.0.2.15 pods=10.244.0.0/24

mkdir -p /etc/cni/net.d
# Without hairpin mode, a pod can't reach itself through its Service.
cat > /etc/cni/net.d/bridge.conf <<END
{
  "cniVersion": "1.0.0", "name": "guest", "type": "bridge", "isDefaultGateway": true, "hairpinMode": true,
  "ipam": { "type": "host-local", "subnet": "$pods" }
}
END
cat > /etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "$2"
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "/usr/lib/cni"
END
cat > kubelet.yaml <<END
kind: KubeletConfiguration
apiVersion: kubelet.config.k8s.io/v1beta1
authentication: { x509: { clientCAFile: kubelet-client.crt } }
clusterDomain: cluster.local
clusterDNS: [$address]
port: $1
END
cat > Corefile <<END
. {
  kubernetes cluster.local in-addr.arpa {
    kubeconfig kubeconfig test
  }
}
END

modprobe br_netfilter
sysctl --write net.ipv4.ip_forward=1
# QEMU's network has no route to the pods, so they reach the API server under the node's address.
nft "add table guest; add chain guest out { type nat hook postrouting priority srcnat; }
  add rule guest out ip saddr $pods oifname eth0 masquerade"
systemctl start containerd
daemon() { systemd-run --same-dir --setenv GOGC=400 --unit "$1" "programs/usr/local/bin/$1" "${@:2}"; }
# The API server connects to the node's name, and the host forwards that port.
node='--kubeconfig kubeconfig --hostname-override localhost'
daemon kubelet $node --config kubelet.yaml --node-ip $address --housekeeping-interval 1m
daemon kube-proxy $node --cluster-cidr $pods --proxy-mode nftables
daemon coredns
