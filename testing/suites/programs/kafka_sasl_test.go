package programs

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// mockSASL makes a cluster accept only the given mechanism, and only messages that contain want.
func mockSASL(cluster *kfake.Cluster, mechanism, want string) {
	cluster.ControlKey(kmsg.SASLHandshake.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := r.ResponseKind().(*kmsg.SASLHandshakeResponse)
		if r.(*kmsg.SASLHandshakeRequest).Mechanism != mechanism {
			resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		}
		return resp, nil, true
	})
	cluster.ControlKey(kmsg.SASLAuthenticate.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		if !strings.Contains(string(r.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes), want) {
			resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
		} else if mechanism == "AWS_MSK_IAM" {
			resp.SASLAuthBytes = []byte(`{"version":"2020_10_22"}`)
		}
		return resp, nil, true
	})
}

// This test does not link the AWS SDK, so the variables below are its only source of credentials.
func TestOAuthAndIAMByFlag(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "TESTKEY")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "testsecret")
	t.Setenv("AWS_SESSION_TOKEN", "")
	t.Setenv("AWS_REGION", "eu-west-1")
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"%s-%s-%s","expires_in":3600}`, id, secret, r.FormValue("scope"))
	}))
	defer provider.Close()
	for _, c := range []struct{ mechanism, settings, want string }{
		{"OAUTHBEARER", "token-url=" + provider.URL + "\nclient-id=id\nclient-secret=secret\nscope=kafka\nextension.logicalCluster=one\n", "Bearer id-secret-kafka\x01logicalCluster=one\x01"},
		{"AWS_MSK_IAM", "", `"x-amz-credential":"TESTKEY/`},
	} {
		t.Run(c.mechanism, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "sasl")
			if err := os.WriteFile(path, []byte(c.mechanism+"\n"+c.settings), 0o600); err != nil {
				t.Fatal(err)
			}
			for want, code := range map[string]int{c.want: millrace.ExitOK, "other credentials": millrace.ExitFailed} {
				cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "out"))
				defer cluster.Close()
				mockSASL(cluster, c.mechanism, want)
				var output kafkaio.Cluster
				fs := flag.NewFlagSet("", flag.ContinueOnError)
				output.AddFlags(fs, "out")
				if err := fs.Parse([]string{"-out-brokers", cluster.ListenAddrs()[0], "-out-sasl-file", path}); err != nil {
					t.Fatal(err)
				}
				build := func(p *model.Pipeline) error {
					records := transforms.Map(transforms.Create(p, "a"), func(s string) kafkaio.Record { return kafkaio.Record{Value: []byte(s)} })
					kafkaio.Write(records, kafkaio.WriteOptions{Cluster: output, Topic: "out"})
					return nil
				}
				for _, args := range [][]string{{"-runner=kafka", "-brokers", cluster.ListenAddrs()[0], "-app=a", "-key-groups=1", "-sasl-file", path}, nil} {
					if got := runProgram(build, args...); got.code != code || code != millrace.ExitOK && !strings.Contains(got.stderr, "credentials were rejected") {
						t.Errorf("%v: exit code %d, want %d:\n%s", args, got.code, code, got.stderr)
					}
				}
			}
		})
	}
}
