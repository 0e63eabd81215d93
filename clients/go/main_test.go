package holdfast_test

import (
	"bufio"
	"errors"
	"flag"
	"io"
	"log"
	"os"
	"os/exec"
	"regexp"
	"testing"
)

// TestMain gives the examples a server: the one at HOLDFAST_URL, or else the one of this checkout.
func TestMain(m *testing.M) {
	flag.Parse()
	if os.Getenv("HOLDFAST_URL") == "" {
		stop, err := startServer()
		defer stop()
		// Examples can't skip themselves. test/conformance fails if they did not run.
		if run := flag.Lookup("test.run").Value; err != nil && run.String() == "" {
			log.Print("The examples are SKIPPED. Run npm ci in the checkout, or set HOLDFAST_URL: ", err)
			run.Set("^Test")
		}
	}
	m.Run()
}

func startServer() (stop func(), err error) {
	data, err := os.MkdirTemp("", "holdfast-examples-")
	if err != nil {
		return func() {}, err
	}
	server := exec.Command("node", "../../dist/cli/main.js", "serve", "--port", "0", "--data", data)
	stop = func() {
		if server.Process != nil {
			server.Process.Kill()
			server.Wait()
		}
		os.RemoveAll(data)
	}
	output, err := server.StdoutPipe()
	if err != nil {
		return stop, err
	}
	server.Stderr = server.Stdout
	if err := server.Start(); err != nil {
		return stop, err
	}
	listening := regexp.MustCompile(`listening on (http://[\d.:]+)`)
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if match := listening.FindStringSubmatch(lines.Text()); match != nil {
			go io.Copy(io.Discard, output)
			for _, name := range []string{"HOLDFAST_API_KEY", "HOLDFAST_CA", "HOLDFAST_CLUSTER_ID"} {
				os.Unsetenv(name)
			}
			return stop, os.Setenv("HOLDFAST_URL", match[1])
		}
	}
	return stop, errors.New("the server did not start")
}
