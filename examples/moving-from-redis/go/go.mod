module holdfast.example/movinglocks

go 1.27

require (
	github.com/go-redsync/redsync/v4 v4.18.2
	holdfast.example/holdfast v0.0.0
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/coder/websocket v1.8.17 // indirect
	github.com/redis/go-redis/v9 v9.24.1 // indirect
	go.uber.org/atomic v1.12.0 // indirect
	golang.org/x/sys v0.50.0 // indirect
)

replace holdfast.example/holdfast => ../../../clients/go
