package kafkautil

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"
)

// UseCertificateFile makes config present the certificate and key in a PEM file. A client reads the file again for each
// connection, so that the certificate can be rotated. While the file is missing or partly written, the client keeps the
// previous certificate, until that expires.
func UseCertificateFile(config *tls.Config, path string) error {
	last, err := tls.LoadX509KeyPair(path, path)
	if err != nil {
		return err
	}
	config.Certificates, config.GetClientCertificate = []tls.Certificate{last}, nil
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // a pipe can be read only once
		return nil
	}
	var mu sync.Mutex
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		mu.Lock()
		defer mu.Unlock()
		if cert, err := tls.LoadX509KeyPair(path, path); err == nil {
			last = cert
		} else if last.Leaf != nil && time.Now().After(last.Leaf.NotAfter) {
			return nil, fmt.Errorf("the client certificate has expired, and %s has no usable replacement: %w", path, err)
		}
		if request.SupportsCertificate(&last) != nil { // send no certificate and let the server decide, as crypto/tls does for Config.Certificates
			return new(tls.Certificate), nil
		}
		return new(last), nil
	}
	return nil
}

// IsTLSAlert reports whether the broker has ended the connection with a TLS alert, as it does if it rejects the client
// certificate.
func IsTLSAlert(err error) bool {
	operation, ok := errors.AsType[*net.OpError](err)
	return ok && operation.Op == "remote error"
}

// TLSAlertRemedy is the remedy for an error that satisfies [IsTLSAlert].
const TLSAlertRemedy = "check that the client certificate is set, has not expired, and is from an authority that the broker trusts"
