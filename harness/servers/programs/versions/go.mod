// The tests' tools from Go modules. Each is built alone, with its own dependencies.
module holdfast.local/tools

go 1.27

require (
	github.com/anishathalye/porcupine v1.3.1
	github.com/aptible/supercronic v0.2.49
	go.etcd.io/etcd/server/v3 v3.7.5
	helm.sh/helm/v4 v4.3.3
	honnef.co/go/tools v0.8.2
	sigs.k8s.io/kustomize/kustomize/v5 v5.8.3
)
