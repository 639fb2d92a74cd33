package kafkaio

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/millrace/millrace/internal/kafkautil"
)

// AddFlags defines the flags -PREFIX-brokers, -PREFIX-tls-ca, -PREFIX-tls-cert and -PREFIX-sasl-file, which set c. They
// take the same values as the Kafka runner's flags without the prefix; see docs/runners/kafka-services.md.
//
//	var input kafkaio.Cluster
//	input.AddFlags(flag.CommandLine, "input")
func (c *Cluster) AddFlags(fs *flag.FlagSet, prefix string) {
	encrypted := func() *tls.Config {
		if c.TLS = c.TLS.Clone(); c.TLS == nil {
			c.TLS = new(tls.Config)
		}
		return c.TLS
	}
	fs.Func(prefix+"-brokers", "comma-separated `addresses` of the bootstrap brokers", func(s string) error {
		c.Brokers = strings.Split(strings.ReplaceAll(s, " ", ""), ",")
		return c.validate()
	})
	fs.Func(prefix+"-tls-ca", "use TLS, and trust the CAs in this PEM `file`; system selects those of this machine", func(path string) error {
		config := encrypted()
		if path == "system" {
			return nil
		}
		text, err := os.ReadFile(path)
		if config.RootCAs = x509.NewCertPool(); err == nil && !config.RootCAs.AppendCertsFromPEM(text) {
			return errors.New("the file has no certificate in PEM format")
		}
		return err
	})
	fs.Func(prefix+"-tls-cert", "use TLS, with this client's certificate and key in this PEM `file`", func(path string) error {
		return kafkautil.UseCertificateFile(encrypted(), path)
	})
	fs.Func(prefix+"-sasl-file", kafkautil.SASLFileUsage, func(path string) error {
		mechanism, err := kafkautil.ReadSASLFile(path)
		c.SASL = []sasl.Mechanism{mechanism}
		return err
	})
}
