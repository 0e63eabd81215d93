# The tests' tools from conda-forge.
channels: [conda-forge]
dependencies:
  - actionlint==1.7.12
  - bun==1.3.11
  - coredns==1.8.4
  - deno==2.8.0
  - dotnet==10.0.100
  - k6==1.2.3
  - kubernetes-client==1.34.3
  - kubernetes-helm==4.2.0
  - kubernetes-server==1.34.3
  - kustomize==5.8.1
