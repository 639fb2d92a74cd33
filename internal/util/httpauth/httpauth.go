// Package httpauth authenticates the clients of a job's HTTP servers: the status server and HTTP sources.
//
// Invariant: no check resolves a name or depends on a header that a proxy may have set.
package httpauth

import (
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"unicode"
)

// UsesClientCerts reports whether c, which may be nil, accepts client certificates.
func UsesClientCerts(c *tls.Config) bool { return c != nil && c.ClientCAs != nil }

// IsValidToken reports whether the token can be sent in an HTTP header: it has no control characters or surrounding
// whitespace.
func IsValidToken(token string) bool {
	return token == strings.TrimSpace(token) && !strings.ContainsFunc(token, unicode.IsControl)
}

// HasServerCertOrIsNil reports whether c is nil or has a server certificate.
func HasServerCertOrIsNil(c *tls.Config) bool {
	return c == nil || len(c.Certificates) > 0 || c.GetCertificate != nil || c.GetConfigForClient != nil
}

// ServerTLS returns a copy of c in which client certificates are optional, so that other credentials work too.
func ServerTLS(c *tls.Config) *tls.Config {
	config := c.Clone()
	if UsesClientCerts(c) {
		config.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return config
}

// IsLoopback reports whether host is a loopback host. It does not resolve names, because DNS answers can change.
func IsLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.IsLoopback()
}

// IsLocalRequest reports whether r comes from this machine. It also checks the Host header, to prevent DNS rebinding.
func IsLocalRequest(r *http.Request) bool {
	if peer, err := netip.ParseAddrPort(r.RemoteAddr); err == nil && !peer.Addr().IsLoopback() {
		return false
	}
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = strings.Trim(r.Host, "[]")
	}
	return IsLoopback(host)
}

// HasToken reports whether the bearer token or the Basic authentication password of r equals the given token.
func HasToken(r *http.Request, token string) bool {
	_, supplied, _ := r.BasicAuth()
	if scheme, bearer, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		supplied = strings.TrimSpace(bearer)
	}
	// Compare fixed-length hashes, so that timing does not reveal the token's length.
	got, want := sha256.Sum256([]byte(supplied)), sha256.Sum256([]byte(token))
	return token != "" && subtle.ConstantTimeCompare(got[:], want[:]) == 1
}

// HasCertificate reports whether r has a certificate issued by c.ClientCAs.
// It checks the root of each verified chain, because a user's own server may trust additional CAs.
func HasCertificate(r *http.Request, c *tls.Config) bool {
	if !UsesClientCerts(c) || r.TLS == nil {
		return false
	}
	options := x509.VerifyOptions{Roots: c.ClientCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, chain := range r.TLS.VerifiedChains {
		if _, err := chain[len(chain)-1].Verify(options); err == nil {
			return true
		}
	}
	return false
}
