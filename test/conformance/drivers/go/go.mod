module holdfast.example/driver

go 1.27

require holdfast.example/holdfast v0.0.0

require github.com/coder/websocket v1.8.17 // indirect

replace holdfast.example/holdfast => ../../../../clients/go
