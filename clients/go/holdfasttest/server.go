package holdfasttest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"time"
)

// responseTimeout is for the start and for each command. Only a server that hangs takes this long.
const responseTimeout = time.Minute

type command struct {
	Command string  `json:"command"`
	Service int     `json:"service,omitzero"`
	Name    *string `json:"name,omitzero"`
}

type response struct {
	Service int    `json:"service"`
	URL     string `json:"url"`
	APIKey  string `json:"apiKey"`
	Holders int    `json:"holders"`
	Waiters int    `json:"waiters"`
	Error   string `json:"error"`
}

// server is the process "holdfast test-server". It ends when its input closes, which is at this process's exit.
type server struct {
	process *exec.Cmd

	mu     sync.Mutex
	input  *json.Encoder
	output *json.Decoder
}

var sharedServer = sync.OnceValues(startServer)

// The server outlives the test that starts it, so it gets nothing that this test has changed.
var (
	environment      = os.Environ()
	folder, _        = os.Getwd()
	namedProgram     = os.Getenv("HOLDFAST_PROGRAM")
	programOnPath, _ = exec.LookPath("holdfast")
)

func startServer() (*server, error) {
	// TestMain may have named a program since.
	process := exec.Command(cmp.Or(os.Getenv("HOLDFAST_PROGRAM"), namedProgram, programOnPath, "holdfast"), "test-server")
	process.Env, process.Dir, process.Stderr = environment, folder, os.Stderr
	input, err := process.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := process.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := process.Start(); err != nil {
		return nil, fmt.Errorf("%w. Unpack a release's archive, and put its bin/holdfast on the PATH or "+
			"its absolute path in HOLDFAST_PROGRAM. On macOS, install the server's npm tarball instead "+
			"(docs/guides/installing.md)", err)
	}
	s := &server{process: process, input: json.NewEncoder(input), output: json.NewDecoder(output)}
	_, err = s.read()
	return s, err
}

func (s *server) send(c command) (response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// If the server has ended, the read reports that.
	s.input.Encode(c)
	return s.read()
}

func (s *server) read() (r response, err error) {
	defer time.AfterFunc(responseTimeout, func() { s.process.Process.Kill() }).Stop()
	if err := s.output.Decode(&r); err != nil {
		s.process.Process.Kill()
		s.process.Wait()
		return r, fmt.Errorf("%v has ended with %v (%w); see its standard error", s.process, s.process.ProcessState, err)
	}
	if r.Error != "" {
		return r, errors.New(r.Error)
	}
	return r, nil
}
