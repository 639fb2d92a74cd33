package status

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/millrace/millrace/internal/util/httpauth"
)

// Access controls who may read the page, the report and the tables. Health checks and metrics need no
// authentication. The zero value admits only local clients. If both a token and client certificates are configured,
// either is sufficient.
//
// Without either, a request must also use localhost or a loopback address as its Host. This prevents other websites
// from reading the page through your browser. An SSH tunnel works; a proxy that forwards another Host needs a token.
type Access struct {
	// Token is the secret that clients must send, either as "Authorization: Bearer TOKEN" or as the password in HTTP
	// Basic authentication with any user name.
	Token string
	// TLS enables HTTPS. If TLS.ClientCAs is set, a client certificate issued by one of those CAs grants access.
	// TLS.ClientAuth is then ignored, because health probes must be able to connect without a certificate.
	TLS *tls.Config
}

func (a Access) requiresAuth() bool { return a.Token != "" || httpauth.UsesClientCerts(a.TLS) }

func (a Access) checkToken() error {
	if !httpauth.IsValidToken(a.Token) {
		return errors.New("status: the token has a line break, another control character, or leading or trailing whitespace, so no client could send it; remove those characters")
	}
	return nil
}

// checkAddress returns an error if a server must not listen on address.
func (a Access) checkAddress(address string) error {
	if err := a.checkToken(); err != nil {
		return err
	}
	if !httpauth.HasServerCertOrIsNil(a.TLS) {
		return errors.New("status: HTTPS and client certificates require a server certificate; set it with -status-cert FILE (Access.TLS.Certificates)")
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("status: invalid address %q; give -status a host and a port, such as localhost:8080", address)
	}
	if !a.requiresAuth() && !httpauth.IsLoopback(host) {
		return fmt.Errorf("status: other machines may reach %q, and the page and the tables show your data; "+
			"listen on localhost:%s, or require a token with -status-token-file FILE, "+
			"or client certificates with -status-cert FILE and -status-client-ca FILE", address, port)
	}
	return nil
}

// authorize reports whether r may access the job's data. If not, it writes the error response.
func (a Access) authorize(w http.ResponseWriter, r *http.Request) bool {
	switch {
	case !a.requiresAuth() && httpauth.IsLocalRequest(r), httpauth.HasToken(r, a.Token), httpauth.HasCertificate(r, a.TLS):
		return true
	case !a.requiresAuth():
		writeError(w, http.StatusForbidden, "without a token or client certificates, only local clients are admitted, and only by the name localhost or a loopback address; for remote access, start the program with -status-token-file FILE")
	case a.Token != "":
		w.Header().Add("WWW-Authenticate", `Basic realm="Millrace: any user name, and the token as password", charset="UTF-8"`)
		w.Header().Add("WWW-Authenticate", `Bearer realm="Millrace"`)
		writeError(w, http.StatusUnauthorized, `the token is missing or wrong; send it as "Authorization: Bearer TOKEN", or as the password`)
	default:
		writeError(w, http.StatusForbidden, "a client certificate issued by a CA in -status-client-ca is required")
	}
	return false
}
