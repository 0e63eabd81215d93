// See environment.clients.serial.full.test.ts.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"holdfast.example/holdfast"
)

func report(client *holdfast.Client, err error) {
	if err == nil {
		defer client.Close()
		_, err = client.Get(context.Background(), "a")
	}
	if own, failed := errors.AsType[*holdfast.Error](err); failed {
		fmt.Printf("%s: %s\n", own.Code, own.Message)
	} else {
		fmt.Println("ok")
	}
}

func main() {
	mode, url, key, clusterID := os.Args[1], os.Args[2], holdfast.WithAPIKey(os.Args[3]), os.Args[4]
	options := []holdfast.Option{holdfast.WithTimeout(2 * time.Minute)}
	if mode == "options" {
		options = append(options, key, holdfast.WithClusterID(clusterID))
	}
	report(holdfast.FromEnv(options...))
	if mode == "both" {
		report(holdfast.New(url, key, holdfast.WithTimeout(500*time.Millisecond)))
	}
}
