#!/bin/bash
# Writes /etc/holdfast of the machine m1 as the manual of 0.13.0 did, and prints the API key.
# Arguments: the addresses of m1, m2 and m3.
set -euo pipefail
install -d -o holdfast -m 750 /etc/holdfast
cd /etc/holdfast
printf '%s\n' NAME=m1 ADDRESS="$1" M1="$1" M2="$2" M3="$3" SCHEME=https \
  ETCD_{,PEER_}{CLIENT_CERT_AUTH=true,TRUSTED_CA_FILE=$PWD/ca.crt,CERT_FILE=$PWD/tls.crt,KEY_FILE=$PWD/tls.key} >etcd.env
printf '%s\n' HOLDFAST_{HOST="$1",SHARDS=$PWD/shards.yaml,KEYS=$PWD/keys.yaml,CLUSTER_KEY=$PWD/cluster-key} >holdfast.env
cat >shards.yaml <<END
slots: 4096
shards:
  - name: s0
    engine: etcd
    endpoints: ['https://$1:2379', 'https://$2:2379', 'https://$3:2379']
    tls: { ca: ca.crt, cert: tls.crt, key: tls.key }
END
openssl req -x509 -newkey rsa:2048 -noenc -days 3650 -subj /CN=etcd-ca -keyout ca.key -out ca.crt
openssl req -x509 -newkey rsa:2048 -noenc -days 730 -subj /CN=holdfast -keyout tls.key -out tls.crt \
  -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName="IP:$1,IP:$2,IP:$3"
rm ca.key
head -c 32 /dev/urandom | base64 >cluster-key
holdfast keys create --principal me --right admin --right operate --file keys.yaml
chown holdfast ./*
