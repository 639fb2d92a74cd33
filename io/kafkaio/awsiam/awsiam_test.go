package awsiam

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/kafkautil"
)

func TestASASLFileUsesTheCredentialsOfAProfile(t *testing.T) {
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	// The credential chain must not find this machine's credentials, and must not fall through to the instance metadata
	// service.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONFIG_FILE", write(""))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", write("[default]\naws_access_key_id=TESTKEY\naws_secret_access_key=testsecret\naws_session_token=testtoken\n"))

	mechanism, err := kafkautil.ReadSASLFile(write("AWS_MSK_IAM\n"))
	if err != nil {
		t.Fatal(err)
	}
	_, message, err := mechanism.Authenticate(t.Context(), "b-1.test.kafka.eu-west-1.amazonaws.com:9098") // only signs a request, without connecting
	for _, want := range []string{"TESTKEY/", "/eu-west-1/kafka-cluster/", "testtoken"} {
		if err != nil || !strings.Contains(string(message), want) {
			t.Errorf("the message lacks %q: %s, %v", want, message, err)
		}
	}
}
