package kafkaio

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/millrace/millrace/internal/kafkautil"
)

// A Cluster holds the connection settings for a Kafka cluster.
type Cluster struct {
	// Brokers are the host:port addresses of the bootstrap brokers.
	Brokers []string
	// ClientID is the client's name in the cluster's logs and quotas; "" means "millrace".
	ClientID string
	// TLS, if not nil, encrypts connections. Its Certificates field authenticates the client for mutual TLS. To rotate
	// certificates, set GetClientCertificate instead, as [Cluster.AddFlags] does.
	TLS *tls.Config
	// SASL lists the credentials in order of preference. Create them with the plain, scram, oauth and aws packages
	// of github.com/twmb/franz-go/pkg/sasl. They are never printed.
	SASL []sasl.Mechanism

	extraOpts     []kgo.Opt     // set by tests
	retryInterval time.Duration // overrides metadataRetryInterval in tests
}

func (c Cluster) validate() error {
	if len(c.Brokers) == 0 {
		return errors.New("kafkaio: Brokers is empty; set at least one broker address, such as localhost:9092")
	}
	for _, b := range c.Brokers {
		if strings.TrimSpace(b) == "" {
			return errors.New("kafkaio: Brokers has an empty address; write host:port, such as localhost:9092")
		}
	}
	return nil
}

// newLazyClient creates a client that connects lazily.
func (c Cluster) newLazyClient(opts ...kgo.Opt) (*kgo.Client, error) {
	id := c.ClientID
	if id == "" {
		id = "millrace"
	}
	baseOpts := []kgo.Opt{kgo.SeedBrokers(c.Brokers...), kgo.ClientID(id), kgo.SASL(c.SASL...)}
	if c.TLS != nil {
		baseOpts = append(baseOpts, kgo.DialTLSConfig(c.TLS))
	}
	cl, err := kgo.NewClient(slices.Concat(baseOpts, c.extraOpts, opts)...)
	if err != nil {
		return nil, fmt.Errorf("kafkaio: %w", err)
	}
	return cl, nil
}

// newCheckedClient creates a client and pings the cluster.
func (c Cluster) newCheckedClient(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	cl, err := c.newLazyClient(opts...)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	if err := cl.Ping(ctx); err != nil {
		cl.Close()
		return nil, c.withRemedy(err)
	}
	return cl, nil
}

// listOffsets lists partition offsets, retrying while a partition has no leader.
func listOffsets(ctx context.Context, list func() (kadm.ListedOffsets, error)) (l kadm.ListedOffsets, err error) {
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	err = kafkautil.Retry(ctx, func() error {
		if l, err = list(); err != nil {
			return err
		}
		if err := l.Error(); kafkautil.IsTransient(err) {
			return err
		}
		return nil
	})
	return l, err
}
