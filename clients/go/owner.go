package holdfast

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"unicode"
)

// processOwner is the default owner, such as "orders@web-2:4711".
var processOwner = sync.OnceValue(func() string {
	if given := os.Getenv("HOLDFAST_OWNER"); given != "" {
		return given
	}
	host, _ := os.Hostname() // Without one, there is no default.
	program := os.Getenv("OTEL_SERVICE_NAME")
	if program == "" && len(os.Args) > 0 {
		program = strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe")
	}
	return ownerOf(program, host, os.Getpid())
})

// checkProcessOwner rejects an invalid HOLDFAST_OWNER, which would fail every acquire.
func checkProcessOwner() error {
	if strings.ContainsFunc(processOwner(), unicode.IsControl) {
		return badRequest("HOLDFAST_OWNER must not have control characters")
	}
	return checkString("HOLDFAST_OWNER", processOwner(), ownerBytesMax)
}

// ownerOf follows "The default owner" in docs/internals/clients.md.
func ownerOf(program, host string, pid int) string {
	if host == "" {
		return ""
	}
	program = regexp.MustCompile(`[^\pL\pN._-]|^$`).ReplaceAllString(program, "_")
	host = regexp.MustCompile(`[^\w.-]`).ReplaceAllString(host, "_")
	suffix := ":" + strconv.Itoa(pid)
	left := defaultOwnerBytesMax - len("@") - len(suffix)
	if hostMax := left - min(len(program), programBytesKept); len(host) > hostMax {
		host, _, _ = strings.Cut(host, ".")
		host = host[max(0, len(host)-hostMax):]
	}
	program = strings.ToValidUTF8(program[:min(len(program), left-len(host))], "")
	return program + "@" + host + suffix
}

// withDefaultOwner adds the default owner. A session's locks leave it to their session.
func (r request) withDefaultOwner() request {
	if !r.hasOwner && (r.Op == "adopt" || r.Op == "session.open" || r.Op == "acquire" && r.SessionID == "") {
		r.Owner = processOwner()
	}
	return r
}
