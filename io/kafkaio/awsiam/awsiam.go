// Package awsiam authenticates to Amazon MSK with the AWS SDK's default credential chain: environment variables,
// profiles, web identity, and the roles of ECS tasks and EC2 instances.
//
// The package is separate from kafkaio because it links the AWS SDK. If a program imports it, AWS_MSK_IAM in a SASL
// file uses the default credential chain, in both the Kafka runner and kafkaio:
//
//	import _ "github.com/millrace/millrace/io/kafkaio/awsiam"
package awsiam

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/twmb/franz-go/pkg/sasl"
	mskiam "github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/millrace/millrace/internal/kafkautil"
)

func init() { kafkautil.NewSDKMechanism = Mechanism }

// Mechanism returns the AWS_MSK_IAM mechanism, for the SASL field of kafkaio.Cluster or kafka.Runner. It loads the AWS
// configuration at the first connection, and renews credentials before they expire.
func Mechanism() sasl.Mechanism {
	load := sync.OnceValues(func() (aws.Config, error) {
		return config.LoadDefaultConfig(context.Background(), config.WithCredentialsCacheOptions(func(o *aws.CredentialsCacheOptions) {
			o.ExpiryWindow = 5 * time.Minute
		}))
	})
	return mskiam.ManagedStreamingIAM(func(ctx context.Context) (mskiam.Auth, error) {
		cfg, err := load()
		if err != nil {
			return mskiam.Auth{}, fmt.Errorf("loading the AWS configuration: %w", err)
		}
		c, err := cfg.Credentials.Retrieve(ctx)
		if err != nil {
			return mskiam.Auth{}, fmt.Errorf("obtaining AWS credentials: %w", err)
		}
		return mskiam.Auth{AccessKey: c.AccessKeyID, SecretKey: c.SecretAccessKey, SessionToken: c.SessionToken}, nil
	})
}
