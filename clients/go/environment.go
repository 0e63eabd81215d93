package holdfast

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	inlinePrefix       = "base64:"
	allowedAuthorities = "allowed: a PEM file, its text, or " + inlinePrefix + " and the file in base64"
	// The bundle of all public authorities has about 200 KB.
	fileBytesMax = 4_194_304
)

var (
	// Unlike pem.Decode, this finds a block that is indented or on one line, and skips none.
	pemBodies = regexp.MustCompile(`-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----([^-]*)`)
	// Line ends, also as the escape \n, indentation, quotes and padding.
	notBase64 = regexp.MustCompile(`\\[rnt]|[^A-Za-z0-9+/]`)
	apiKeys   = regexp.MustCompile(`\bhf_[\w-]+`)
)

// FromEnv returns a client that is configured like the commands: by HOLDFAST_URL, HOLDFAST_API_KEY,
// HOLDFAST_CLUSTER_ID and HOLDFAST_CA. This client alone trusts that authority, besides the system's. An option
// replaces its variable, and an empty variable counts as unset.
func FromEnv(options ...Option) (*Client, error) {
	return newClient(append(slices.Clone(options), withEnvironment))
}

// withEnvironment fills in what the other options have left out. The rules of all languages are the cases in
// test/conformance/variables.json.
func withEnvironment(s *settings) error {
	if s.key == nil {
		s.keyHint = " The key in HOLDFAST_API_KEY was rejected."
		if variable("HOLDFAST_API_KEY") == "" {
			s.keyHint = " HOLDFAST_API_KEY is not set."
		}
	}
	for _, v := range []struct {
		name    string
		isGiven bool
		option  func(string) Option
	}{
		{"HOLDFAST_URL", len(s.urls) > 0, func(urls string) Option { return WithURLs(urls) }},
		{"HOLDFAST_API_KEY", s.key != nil, WithAPIKey},
		{"HOLDFAST_CLUSTER_ID", s.clusterID != "", WithClusterID},
	} {
		if value := variable(v.name); value != "" && !v.isGiven {
			if err, isInvalid := errors.AsType[*Error](v.option(value)(s)); isInvalid {
				return invalidVariable("%s is invalid: %s", v.name, err.Message)
			}
		}
	}
	if len(s.urls) == 0 {
		return badRequest("HOLDFAST_URL is not set; example: http://127.0.0.1:7420")
	}
	if value := variable("HOLDFAST_CA"); value != "" && s.tls == nil {
		return s.alsoTrust(value)
	}
	return nil
}

func variable(name string) string {
	// A value that was read from a file may begin with a byte order mark.
	return strings.TrimSpace(strings.TrimPrefix(os.Getenv(name), "\ufeff"))
}

// invalidVariable does not show an API key, which may be in the wrong variable.
func invalidVariable(format string, args ...any) error {
	return badRequest("%s", apiKeys.ReplaceAllString(fmt.Sprintf(format, args...), "hf_..."))
}

func (s *settings) alsoTrust(value string) error {
	content, err := contentOf(value)
	if err != nil {
		return invalidVariable("the file of HOLDFAST_CA can't be read: %v; %s", err, allowedAuthorities)
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		return badRequest("the system's certificate authorities can't be read: %v", err)
	}
	blocks := blocksIn(content)
	var skipped []string
	for i, der := range blocks {
		// This also rejects OpenSSL's trust settings after a certificate, which may forbid its use.
		if certificate, err := x509.ParseCertificate(der); err == nil {
			roots.AddCert(certificate)
		} else {
			skipped = append(skipped, strconv.Itoa(i+1))
		}
	}
	if len(skipped) == len(blocks) {
		return badRequest("HOLDFAST_CA has no certificate that can be parsed; %s", allowedAuthorities)
	}
	if skipped != nil {
		const format = "HOLDFAST_CA: skipped what can't be parsed: certificate %s of %d"
		s.log.add(slog.LevelWarn, fmt.Sprintf(format, strings.Join(skipped, ", "), len(blocks)))
	}
	s.tls = &tls.Config{RootCAs: roots}
	return nil
}

func contentOf(value string) ([]byte, error) {
	if text, isInline := strings.CutPrefix(value, inlinePrefix); isInline {
		return decodeBase64(text), nil
	}
	if strings.Contains(value, "-----BEGIN") {
		return []byte(value), nil
	}
	file, err := os.Open(value)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, fileBytesMax+1))
	if len(content) > fileBytesMax {
		return nil, fmt.Errorf("it has more than %d bytes", fileBytesMax)
	}
	return content, err
}

// blocksIn returns each certificate in DER. A file without PEM may be one such certificate.
func blocksIn(content []byte) (blocks [][]byte) {
	// UTF-16 is ASCII with zero bytes.
	for _, match := range pemBodies.FindAllSubmatch(bytes.ReplaceAll(content, []byte{0}, nil), -1) {
		blocks = append(blocks, decodeBase64(string(match[1])))
	}
	if blocks == nil {
		return [][]byte{content}
	}
	return blocks
}

// decodeBase64 returns nothing, which is no certificate, if the text is damaged.
func decodeBase64(text string) []byte {
	decoded, err := base64.RawStdEncoding.DecodeString(notBase64.ReplaceAllString(text, ""))
	if err != nil {
		return nil
	}
	return decoded
}
