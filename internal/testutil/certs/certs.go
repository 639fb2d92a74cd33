// Package certs issues TLS certificates for tests. Each result is a certificate and its private key in one PEM text.
package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"time"
)

// NewCA returns a self-signed certificate authority that is valid for a year.
func NewCA() ([]byte, error) {
	return createCertificate(&x509.Certificate{
		Subject: pkix.Name{CommonName: "test authority"}, NotAfter: time.Now().AddDate(1, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}, nil)
}

// Issue returns a certificate for a client, or for a server at the given addresses.
func Issue(authority []byte, name string, expires time.Time, addresses ...net.IP) ([]byte, error) {
	issuer, err := tls.X509KeyPair(authority, authority)
	if err != nil {
		return nil, err
	}
	return createCertificate(&x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: expires, IPAddresses: addresses}, &issuer)
}

func createCertificate(template *x509.Certificate, issuer *tls.Certificate) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	template.NotBefore = time.Now().Add(-time.Hour)
	cert, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
	if err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})
	return append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...), err
}
