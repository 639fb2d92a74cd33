package status

import (
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"unicode"
)

// Access says who may see the page, the report and the tables. Health and metrics are open to all who reach the server.
// The zero value lets in only clients on this machine. With a token and client certificates, either one is enough.
type Access struct {
	// Token is sent as "Authorization: Bearer TOKEN", or as the password of Basic with any user name.
	Token string
	// TLS has the server speak HTTPS. If its ClientCAs is set, a client certificate of one of them lets a client in.
	// ClientAuth is then ignored, since probes have no certificate.
	TLS *tls.Config
}

func (a Access) certificates() bool { return a.TLS != nil && a.TLS.ClientCAs != nil }

func (a Access) guarded() bool { return a.Token != "" || a.certificates() }

func (a Access) checkToken() error {
	if a.Token != strings.TrimSpace(a.Token) || strings.ContainsFunc(a.Token, unicode.IsControl) {
		return errors.New("status: the token has a line break or another control character, or a blank at an end, so no client could send it; remove that")
	}
	return nil
}

// allows says why a server must not listen on address.
func (a Access) allows(address string) error {
	if err := a.checkToken(); err != nil {
		return err
	}
	if c := a.TLS; c != nil && len(c.Certificates) == 0 && c.GetCertificate == nil && c.GetConfigForClient == nil {
		return errors.New("status: HTTPS and client certificates need a certificate of the server; give it with -status-cert FILE (Access.TLS.Certificates)")
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("status: %q is no address; give -status a host and a port, such as localhost:8080", address)
	}
	if !a.guarded() && !loopback(host) {
		return fmt.Errorf("status: other machines may reach %q, and the page and the tables show your data; "+
			"listen on localhost:%s, or ask for a token with -status-token-file FILE, "+
			"or for client certificates with -status-cert FILE and -status-client-ca FILE", address, port)
	}
	return nil
}

func (a Access) serverTLS() *tls.Config {
	config := a.TLS.Clone()
	if a.certificates() {
		config.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return config
}

// loopback resolves no names: what a name stands for may change.
func loopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.IsLoopback()
}

// admit reports whether r may see the job's data. If not, it has answered r.
func (a Access) admit(w http.ResponseWriter, r *http.Request) bool {
	switch {
	case !a.guarded() && local(r), a.hasToken(r), a.hasCertificate(r):
		return true
	case !a.guarded():
		refuse(w, http.StatusForbidden, "without a token or client certificates, only this machine is let in, and only by the name localhost or a loopback address; for others, start the program with -status-token-file FILE")
	case a.Token != "":
		w.Header().Add("WWW-Authenticate", `Basic realm="Millrace: any user name, and the token as password", charset="UTF-8"`)
		w.Header().Add("WWW-Authenticate", `Bearer realm="Millrace"`)
		refuse(w, http.StatusUnauthorized, `the token is missing or wrong; send it as "Authorization: Bearer TOKEN", or as the password`)
	default:
		refuse(w, http.StatusForbidden, "this needs a client certificate of an authority in -status-client-ca")
	}
	return false
}

// local looks at the Host header too: a foreign site can point its own name at loopback, and have a browser read from it.
func local(r *http.Request) bool {
	if peer, err := netip.ParseAddrPort(r.RemoteAddr); err == nil && !peer.Addr().IsLoopback() {
		return false
	}
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = strings.Trim(r.Host, "[]")
	}
	return loopback(host)
}

func (a Access) hasToken(r *http.Request) bool {
	_, given, _ := r.BasicAuth()
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		given = strings.TrimSpace(token)
	}
	// Hashes have one length, so the time does not tell the token's.
	got, want := sha256.Sum256([]byte(given)), sha256.Sum256([]byte(a.Token))
	return a.Token != "" && subtle.ConstantTimeCompare(got[:], want[:]) == 1
}

// hasCertificate looks at the root of each verified chain, since a user's own server may trust more authorities.
func (a Access) hasCertificate(r *http.Request) bool {
	if !a.certificates() || r.TLS == nil {
		return false
	}
	options := x509.VerifyOptions{Roots: a.TLS.ClientCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, chain := range r.TLS.VerifiedChains {
		if _, err := chain[len(chain)-1].Verify(options); err == nil {
			return true
		}
	}
	return false
}
