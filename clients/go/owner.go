package holdfast

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// processOwner is the default owner, such as "orders@web-2:4711".
var processOwner = sync.OnceValue(func() string {
	host, _ := os.Hostname() // Without one, there is no default.
	program := ""
	if len(os.Args) > 0 {
		program = strings.TrimSuffix(filepath.Base(os.Args[0]), ".exe")
	}
	return ownerOf(program, host, os.Getpid())
})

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

// forServer adds the default owner, or removes what a server of 0.12.0 would reject. That server gets no
// default owner either, because it would keep it when another process adopts the lock.
func (r request) forServer(isCurrent bool) request {
	isAdopt := r.Op == "adopt"
	switch {
	case !isCurrent:
		if r.Standby = false; isAdopt {
			r.Owner = ""
		}
	case r.hasOwner:
	case isAdopt, r.Op == "session.open", r.Op == "acquire" && r.SessionID == "":
		r.Owner = processOwner()
	}
	return r
}
