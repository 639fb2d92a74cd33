package main

import (
	"fmt"
	"os"
	"time"

	"github.com/millrace/millrace/internal/testutil/certs"
)

// securePort is the port of the listener that -secure adds. A secure cluster has one node, so the port is free.
func (b broker) securePort() int { return b.port + 2 }

// writeCertificates creates the certificate authority and the broker's certificate, unless they exist.
func (b broker) writeCertificates() error {
	if _, err := os.Stat(b.filePath("broker.pem")); err == nil {
		return nil
	}
	authority, err := certs.NewCA()
	if err != nil {
		return err
	}
	brokerPEM, err := certs.Issue(authority, "broker", time.Now().AddDate(1, 0, 0), b.host.AsSlice())
	if err != nil {
		return err
	}
	if err := os.WriteFile(b.filePath("ca.pem"), authority, 0o600); err != nil {
		return err
	}
	return os.WriteFile(b.filePath("broker.pem"), brokerPEM, 0o600)
}

func (b broker) printSecureVariables() {
	fmt.Printf("export MILLRACE_KAFKA_SECURE=%s:%d\nexport MILLRACE_KAFKA_CA=%q\n", b.host, b.securePort(), b.filePath("ca.pem"))
}
