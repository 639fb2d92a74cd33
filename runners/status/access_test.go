package status

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

var (
	openRoutes      = []string{"healthz", "readyz", "metrics"}
	protectedRoutes = []string{"", "events", "report", "tables", "tables/revenue", "tables/revenue/oslo", "page/status.js"}
)

// wantAccess checks that the public routes succeed and that the protected routes return the given status code.
func (r *statusTestServer) wantAccess(code int, headers ...string) {
	r.t.Helper()
	r.tick(busyJobReport(r.now()))
	r.job.answers(oneRow)
	for _, route := range openRoutes {
		r.want(route, http.StatusOK, "", headers...)
	}
	for _, route := range protectedRoutes {
		r.want(route, code, "", headers...)
	}
}

func TestNonLoopbackAddressNeedsAuthentication(t *testing.T) {
	encrypted := Access{TLS: &tls.Config{Certificates: []tls.Certificate{{}}}}
	certified := Access{TLS: &tls.Config{Certificates: []tls.Certificate{{}}, ClientCAs: x509.NewCertPool()}}
	for _, address := range []string{":8080", "0.0.0.0:8080", "[::]:8080", "192.0.2.1:8080", "shop.invalid:8080", "localhost.invalid:8080"} {
		for _, access := range []Access{{}, encrypted} {
			err := access.checkAddress(address)
			if err == nil || !strings.Contains(err.Error(), "-status-token-file FILE") || !strings.Contains(err.Error(), "-status-client-ca FILE") {
				t.Errorf("%s: got %v, want an error that names the flags", address, err)
			}
		}
		for _, access := range []Access{{Token: "secret"}, certified} {
			if err := access.checkAddress(address); err != nil {
				t.Error(err)
			}
		}
	}
	for _, address := range []string{"localhost:8080", "127.0.0.1:0", "[::1]:8080"} {
		if err := (Access{}).checkAddress(address); err != nil {
			t.Error(err)
		}
	}
}

func TestListenErrors(t *testing.T) {
	taken := newServerWithoutJob(t, Access{}).Addr().String()
	_, port, _ := net.SplitHostPort(taken)
	for _, c := range []struct {
		address string
		access  Access
		want    string
	}{
		{":" + port, Access{}, "listen on localhost:" + port}, // the address is rejected before listening, so the error is not "in use"
		{taken, Access{}, "another address"},
		{"8080", Access{}, "such as localhost:8080"},
		{taken, Access{Token: "secret\n"}, "line break"},
		{taken, Access{TLS: &tls.Config{ClientCAs: x509.NewCertPool()}}, "-status-cert FILE"},
	} {
		if _, err := Listen(c.address, c.access); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.address, err, c.want)
		}
	}
}

func TestATokenOpensThePage(t *testing.T) {
	basic := func(pair string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(pair)) }
	r := newServerWithJob(t, Access{Token: "se:cret"})
	for _, wrong := range []string{"", "Bearer", "Bearer se", "Bearer se:cret2", "se:cret", basic("se:cret"), basic("anna:")} {
		r.wantAccess(http.StatusUnauthorized, "Authorization", wrong)
	}
	for _, right := range []string{"Bearer se:cret", "bearer se:cret", basic("anna:se:cret"), basic(":se:cret")} {
		r.wantAccess(http.StatusOK, "Authorization", right, "Host", "shop.invalid")
	}
	if got := r.open("").Header.Get("WWW-Authenticate"); !strings.HasPrefix(got, "Basic ") {
		t.Errorf("a browser would not ask for the token: %q", got)
	}
}

func TestWithoutAGuardOnlyLocalNamesAreLetIn(t *testing.T) {
	r := newServerWithJob(t, Access{})
	for _, host := range []string{"shop.invalid", "localhost.invalid:8080", "127.0.0.1.invalid"} {
		r.wantAccess(http.StatusForbidden, "Host", host)
	}
	for _, host := range []string{"localhost", "localhost:9000", "[::1]:80", "[::1]", "127.0.0.1"} {
		r.wantAccess(http.StatusOK, "Host", host)
	}
	fromAfar := httptest.NewRequest(http.MethodGet, "http://localhost/report", nil)
	fromAfar.RemoteAddr = "192.0.2.1:1234"
	got := httptest.NewRecorder()
	if r.handler.ServeHTTP(got, fromAfar); got.Code != http.StatusForbidden {
		t.Errorf("a client of another machine got %d", got.Code)
	}
}

// certificate returns a certificate signed by authority, or a self-signed CA certificate if authority is nil.
func certificate(t *testing.T, name string, authority *tls.Certificate) *tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(24 * time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: authority == nil, BasicConstraintsValid: true,
	}
	if authority == nil {
		authority = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, authority.Leaf, key.Public(), authority.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

func pool(authority *tls.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	p.AddCert(authority.Leaf)
	return p
}

func TestAClientCertificateOpensThePage(t *testing.T) {
	ours, theirs := certificate(t, "ours", nil), certificate(t, "theirs", nil)
	config := &tls.Config{Certificates: []tls.Certificate{*certificate(t, "server", ours)}, ClientCAs: pool(ours), ClientAuth: tls.RequireAndVerifyClientCert}
	clientWith := func(c *tls.Certificate) *http.Client {
		return &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{
			RootCAs:              pool(ours),
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c, nil },
		}}}
	}
	anna, stranger := certificate(t, "anna", ours), certificate(t, "stranger", theirs)

	r := newServerWithJob(t, Access{TLS: config})
	r.client = clientWith(&tls.Certificate{})
	r.wantAccess(http.StatusForbidden, "Authorization", "Bearer ")
	r.client = clientWith(anna)
	r.wantAccess(http.StatusOK)
	if response, err := clientWith(stranger).Get(r.URL()); err == nil {
		t.Errorf("the certificate of another authority got %s", response.Status)
	}

	// Simulate a user-provided server that trusts additional CAs and has therefore verified the untrusted client's
	// certificate.
	request, got := httptest.NewRequest(http.MethodGet, "/report", nil), httptest.NewRecorder()
	request.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{stranger.Leaf, theirs.Leaf}}}
	if r.handler.ServeHTTP(got, request); got.Code != http.StatusForbidden {
		t.Errorf("a chain to another authority got %d", got.Code)
	}

	both := newServerWithJob(t, Access{TLS: config, Token: "secret"})
	both.client = clientWith(&tls.Certificate{})
	both.wantAccess(http.StatusUnauthorized)
	both.wantAccess(http.StatusOK, "Authorization", "Bearer secret")
	both.client = clientWith(anna)
	both.wantAccess(http.StatusOK)
}
