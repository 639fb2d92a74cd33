package kafkaio_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace/millrace/io/kafkaio"
)

func ExampleCluster_credentials() {
	brokers, user, password := []string{"kafka.example.com:9093"}, "ann", os.Getenv("KAFKA_PASSWORD")
	secured := kafkaio.Cluster{
		Brokers: brokers,
		TLS:     &tls.Config{},
		SASL:    []sasl.Mechanism{scram.Auth{User: user, Pass: password}.AsSha512Mechanism()},
	}
	fmt.Println(secured.Brokers)
	// Output: [kafka.example.com:9093]
}

func TestCredentialsAndTLS(t *testing.T) {
	server := httptest.NewTLSServer(nil) // used only for its certificate
	defer server.Close()
	trusted := x509.NewCertPool()
	trusted.AddCert(server.Certificate())
	trusting := &tls.Config{RootCAs: trusted, ServerName: "example.com"}
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"), kfake.EnableSASL(), kfake.TLS(server.TLS),
		kfake.Superuser("PLAIN", "ann", "s3cret"), kfake.Superuser("SCRAM-SHA-512", "bob", "s3cret"))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()

	for _, tt := range []struct {
		name string
		tls  *tls.Config
		sasl sasl.Mechanism
		want string // part of the error, or "" if reading succeeds
	}{
		{"plain", trusting, plain.Auth{User: "ann", Pass: "s3cret"}.AsMechanism(), ""},
		{"scram", trusting, scram.Auth{User: "bob", Pass: "s3cret"}.AsSha512Mechanism(), ""},
		{"a wrong password", trusting, plain.Auth{User: "ann", Pass: "hunter2"}.AsMechanism(), "check the credentials"},
		{"no credentials", trusting, nil, "check the credentials (Cluster.SASL)"},
		{"no TLS", nil, plain.Auth{User: "ann", Pass: "s3cret"}.AsMechanism(), "TLS"},
		{"a certificate that is not trusted", &tls.Config{}, plain.Auth{User: "ann", Pass: "s3cret"}.AsMechanism(), "certificate"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			opts := kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: fake.ListenAddrs(), TLS: tt.tls}, Topics: []string{"t"}, Start: kafkaio.Earliest(), ToEnd: true}
			if tt.sasl != nil {
				opts.SASL = []sasl.Mechanism{tt.sasl}
			}
			_, err := readOrFail(kafkaio.Source(opts))
			if told := fmt.Sprint(err); tt.want == "" && err != nil || !strings.Contains(told, tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
			for _, printed := range []string{fmt.Sprint(err), fmt.Sprintf("%+v", opts), fmt.Sprint(kafkaio.Source(opts))} {
				if strings.Contains(printed, "s3cret") || strings.Contains(printed, "hunter2") {
					t.Errorf("the password is printed: %s", printed)
				}
			}
		})
	}
}
