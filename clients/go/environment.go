package holdfast

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
)

const (
	inlinePrefix       = "base64:"
	allowedAuthorities = "allowed: a PEM file, its text, or " + inlinePrefix + " and a certificate in base64"
)

// Unlike pem.Decode, this skips no block, such as one after a byte order mark.
var pemBlocks = regexp.MustCompile(`-----BEGIN CERTIFICATE-----([^-]+)-----END CERTIFICATE-----`)

// FromEnv returns a client that is configured like the commands: by HOLDFAST_URL, HOLDFAST_API_KEY,
// HOLDFAST_CLUSTER_ID and HOLDFAST_CA. This client alone trusts that authority, besides the system's. An option
// replaces its variable, and an empty variable counts as unset.
func FromEnv(options ...Option) (*Client, error) {
	return newClient(append(slices.Clone(options), withEnvironment))
}

// withEnvironment fills in what the other options have left out.
func withEnvironment(s *settings) error {
	for _, v := range []struct {
		name    string
		isGiven bool
		option  func(string) Option
	}{
		{"HOLDFAST_URL", len(s.urls) > 0, func(urls string) Option { return WithURLs(urls) }},
		{"HOLDFAST_API_KEY", s.key != nil, WithAPIKey},
		{"HOLDFAST_CLUSTER_ID", s.clusterID != "", WithClusterID},
	} {
		if value := strings.TrimSpace(os.Getenv(v.name)); value != "" && !v.isGiven {
			if err, isInvalid := errors.AsType[*Error](v.option(value)(s)); isInvalid {
				return badRequest("%s is invalid: %s", v.name, err.Message)
			}
		}
	}
	if len(s.urls) == 0 {
		return badRequest("HOLDFAST_URL is not set; example: http://127.0.0.1:7420")
	}
	if value := strings.TrimSpace(os.Getenv("HOLDFAST_CA")); value != "" && s.tls == nil {
		return s.alsoTrust(value)
	}
	return nil
}

func (s *settings) alsoTrust(value string) error {
	blocks, err := certificatesIn(value)
	if err != nil {
		return err
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		return badRequest("the system's certificate authorities can't be read: %v", err)
	}
	for _, block := range blocks {
		der, notBase64 := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(block), ""))
		certificate, notCertificate := x509.ParseCertificate(der)
		if notBase64 != nil || notCertificate != nil {
			return badRequest("HOLDFAST_CA has a damaged certificate; %s", allowedAuthorities)
		}
		roots.AddCert(certificate)
	}
	s.tls = &tls.Config{RootCAs: roots}
	return nil
}

// certificatesIn returns each certificate in base64.
func certificatesIn(value string) (blocks []string, err error) {
	if block, isInline := strings.CutPrefix(value, inlinePrefix); isInline {
		return []string{block}, nil
	}
	if !strings.Contains(value, "-----BEGIN") {
		file, err := os.ReadFile(value)
		if err != nil {
			return nil, badRequest("the file of HOLDFAST_CA can't be read: %v", err)
		}
		value = string(file)
	}
	for _, match := range pemBlocks.FindAllStringSubmatch(value, -1) {
		blocks = append(blocks, match[1])
	}
	if blocks == nil {
		return nil, badRequest("HOLDFAST_CA has no certificate in ASCII; %s", allowedAuthorities)
	}
	return blocks, nil
}
