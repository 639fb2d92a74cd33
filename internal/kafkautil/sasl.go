package kafkautil

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// SASLFileUsage describes a flag whose value is passed to [ReadSASLFile].
const SASLFileUsage = "`file` with the mechanism (PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM), and its credentials on the next lines"

// ReadSASLFile returns the mechanism that a file describes. Its errors never quote the file, because any line may be a
// secret.
func ReadSASLFile(path string) (sasl.Mechanism, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	lines := strings.FieldsFunc(strings.TrimPrefix(string(text), "\ufeff"), func(r rune) bool { return r == '\n' || r == '\r' })
	if len(lines) == 0 {
		return nil, errors.New("the SASL file is empty; write the mechanism on its first line")
	}
	name := strings.ToUpper(strings.TrimSpace(lines[0]))
	switch {
	case name == "OAUTHBEARER":
		return parseOAuth(lines[1:])
	case name == "AWS_MSK_IAM" && len(lines) > 1:
		return nil, errors.New("AWS_MSK_IAM takes no further lines; its credentials come from the environment")
	case name == "AWS_MSK_IAM":
		return newIAMMechanism()
	case len(lines) != 3:
		return nil, fmt.Errorf("the SASL file must have three lines, not %d: the mechanism, the user and the password; or begin with OAUTHBEARER or AWS_MSK_IAM", len(lines))
	}
	switch user, password := lines[1], lines[2]; name {
	case "PLAIN":
		return plain.Auth{User: user, Pass: password}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism(), nil
	}
	return nil, errors.New("the SASL file's first line must be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM")
}

// NewSDKMechanism is set during initialization by package awsiam, so that other programs do not link the AWS SDK.
var NewSDKMechanism func() sasl.Mechanism

func newIAMMechanism() (sasl.Mechanism, error) {
	if NewSDKMechanism != nil {
		return NewSDKMechanism(), nil
	}
	auth := aws.Auth{AccessKey: os.Getenv("AWS_ACCESS_KEY_ID"), SecretKey: os.Getenv("AWS_SECRET_ACCESS_KEY"), SessionToken: os.Getenv("AWS_SESSION_TOKEN")}
	if auth.AccessKey == "" || auth.SecretKey == "" {
		return nil, errors.New(`AWS_MSK_IAM has no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or, for roles and profiles, add to the program: import _ "github.com/millrace/millrace/io/kafkaio/awsiam"`)
	}
	return auth.AsManagedStreamingIAMMechanism(), nil
}
