package kafkautil

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/certs"
)

func TestCertificateFileIsReloaded(t *testing.T) {
	authority, err := certs.NewCA()
	if err != nil {
		t.Fatal(err)
	}
	issue := func(name string, lifetime time.Duration) []byte {
		text, err := certs.Issue(authority, name, time.Now().Add(lifetime))
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	path, config := filepath.Join(t.TempDir(), "cert.pem"), new(tls.Config)
	request := &tls.CertificateRequestInfo{Version: tls.VersionTLS13, SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256}}
	for i, step := range []struct {
		file []byte
		want string // the certificate's name, or part of the error
	}{
		{issue("first", time.Hour), "first"},
		{issue("second", time.Hour), "second"},
		{issue("truncated", time.Hour)[:600], "second"},
		{issue("outdated", -time.Minute), "outdated"},
		{nil, "has no usable replacement"},
		{issue("third", time.Hour), "third"},
	} {
		if err := os.WriteFile(path, step.file, 0o600); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			if err := UseCertificateFile(config, path); err != nil {
				t.Fatal(err)
			}
		}
		var got string
		if cert, err := config.GetClientCertificate(request); err != nil {
			got = err.Error()
		} else {
			got = cert.Leaf.Subject.CommonName
		}
		if !strings.Contains(got, step.want) {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}
