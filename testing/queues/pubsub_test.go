package queues

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"cloud.google.com/go/pubsub/v2/pstest"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	amqp "github.com/rabbitmq/amqp091-go"
	"gocloud.dev/pubsub"
	_ "gocloud.dev/pubsub/awssnssqs"
	_ "gocloud.dev/pubsub/gcppubsub"
	_ "gocloud.dev/pubsub/rabbitpubsub"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/pubsubio"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/sinktest"
)

const (
	googleAddress = "127.0.0.1:25622"
	motoAddress   = "127.0.0.1:25623"
	rabbitAddress = "127.0.0.1:25624"
	rabbitURL     = "amqp://guest:guest@" + rabbitAddress
)

// useLocalClouds points every driver at the tests' own servers, and disables all lookups of credentials.
func useLocalClouds() {
	for name, value := range map[string]string{
		"PUBSUB_EMULATOR_HOST": googleAddress, "RABBIT_SERVER_URL": rabbitURL, "AWS_ENDPOINT_URL": "http://" + motoAddress,
		"AWS_ACCESS_KEY_ID": "dummy", "AWS_SECRET_ACCESS_KEY": "dummy", "AWS_REGION": "us-east-1",
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		os.Setenv(name, value)
	}
	os.Unsetenv("AWS_PROFILE")
	os.Unsetenv("AWS_SESSION_TOKEN")
}

func sqsURL(queue string) string {
	return "awssqs://" + motoAddress + "/123456789012/" + queue + "?endpoint=http://" + motoAddress
}

func sqsSource() source.Source[message.Message] {
	return pubsubio.Source(pubsubio.Options{URL: sqsURL("q") + "&waittime=1s"})
}

func googleSource() source.Source[message.Message] {
	return pubsubio.Source(pubsubio.Options{URL: "gcppubsub://projects/p/subscriptions/t"})
}

func rabbitSource() source.Source[message.Message] {
	return pubsubio.Source(pubsubio.Options{URL: "rabbit://q", ID: func(m *pubsub.Message) string { return m.Metadata[pubsubio.IDAttribute] }})
}

func textSink(url string, key func(string) string) sink.Sink[string] {
	return pubsubio.Sink(pubsubio.SinkOptions[string]{URL: url, Key: key, Codec: message.Text(), Customize: persistent})
}

// startGoogle starts the Pub/Sub emulator with a topic and a subscription, both named "t".
func startGoogle(t *testing.T, opts ...pstest.ServerReactorOption) *pstest.Server {
	pstest.SetMinAckDeadline(time.Second)
	s := pstest.NewServerWithAddress(googleAddress, opts...)
	t.Cleanup(func() { s.Close() })
	_, err := s.GServer.CreateTopic(t.Context(), &pubsubpb.Topic{Name: "projects/p/topics/t"})
	must(t, err)
	_, err = s.GServer.CreateSubscription(t.Context(), &pubsubpb.Subscription{Name: "projects/p/subscriptions/t", Topic: "projects/p/topics/t", AckDeadlineSeconds: 1})
	must(t, err)
	return s
}

// lossyAcks makes the emulator ignore every third acknowledgement request, so that stored messages are redelivered.
type lossyAcks struct{ requests atomic.Int64 }

func (l *lossyAcks) React(any) (handled bool, response any, err error) {
	return l.requests.Add(1)%3 == 1, &emptypb.Empty{}, nil
}

func TestGoogleKilled(t *testing.T) {
	s := startGoogle(t, pstest.ServerReactorOption{FuncName: "Acknowledge", Reactor: new(lossyAcks)})
	killTest{
		source: "google", batch: 100,
		publish: func(bodies []string) error {
			return write(t.Context(), textSink("gcppubsub://projects/p/topics/t", nil), bodies)
		},
		drained: func() bool {
			return !slices.ContainsFunc(s.Messages(), func(m *pstest.Message) bool { return m.Acks == 0 })
		},
	}.run(t)
	redelivered := slices.DeleteFunc(s.Messages(), func(m *pstest.Message) bool { return m.Deliveries < 2 })
	if t.Logf("%d messages were redelivered", len(redelivered)); len(redelivered) == 0 {
		t.Error("deduplication was not exercised")
	}
}

func TestGoogleSinkIsExactlyOnceByItsIDAttribute(t *testing.T) {
	s := startGoogle(t)
	sinktest.Check(t, events(0, 30), func(testing.TB) sinktest.Place[string] {
		s.ClearMessages()
		return sinktest.Place[string]{
			Sink: func() sink.Sink[string] { return exactlyOnce{textSink("gcppubsub://projects/p/topics/t", nil)} },
			Read: func() (bodies []string, _ error) {
				seen := map[string]bool{}
				for _, m := range s.Messages() {
					if id := m.Attributes[pubsubio.IDAttribute]; !seen[id] {
						seen[id], bodies = true, append(bodies, string(m.Data))
					}
				}
				return bodies, nil
			},
		}
	}, sinktest.Places(15))
}

func TestGoogleMissingSubscriptionFailsTheJob(t *testing.T) {
	startGoogle(t)
	if got := failure(t, pubsubio.Source(pubsubio.Options{URL: "gcppubsub://projects/p/subscriptions/missing"})); !strings.Contains(got, "NotFound") {
		t.Error(got)
	}
}

// startSQS starts moto with one queue, and returns a function that reports whether the queue is empty.
func startSQS(t *testing.T, queue string, attributes map[string]string) (drained func() bool) {
	program := executable(t, "MILLRACE_MOTO", "moto_server")
	startProcess(t, motoAddress, func() *exec.Cmd { return exec.Command(program, "-H", "127.0.0.1", "-p", "25623") })
	client := sqs.New(sqs.Options{Region: "us-east-1", BaseEndpoint: new("http://" + motoAddress), Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
		return aws.Credentials{AccessKeyID: "dummy", SecretAccessKey: "dummy"}, nil
	})})
	created, err := client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &queue, Attributes: attributes})
	must(t, err)
	return func() bool {
		out, err := client.GetQueueAttributes(t.Context(), &sqs.GetQueueAttributesInput{QueueUrl: created.QueueUrl, AttributeNames: []types.QueueAttributeName{"All"}})
		must(t, err)
		return out.Attributes["ApproximateNumberOfMessages"] == "0" && out.Attributes["ApproximateNumberOfMessagesNotVisible"] == "0"
	}
}

func TestSQSKilled(t *testing.T) {
	killTest{
		source: "sqs", batch: 10, drained: startSQS(t, "q", map[string]string{"VisibilityTimeout": "4"}),
		drainEvery: 8, // moto slows down with its backlog, until receipts expire before they are acknowledged
		publish:    func(bodies []string) error { return write(t.Context(), textSink(sqsURL("q"), nil), bodies) },
	}.run(t)
}

func TestSQSFIFOKeepsOrder(t *testing.T) {
	startSQS(t, "q.fifo", map[string]string{"FifoQueue": "true"})
	must(t, write(t.Context(), textSink(sqsURL("q.fifo"), func(string) string { return "group" }), events(0, 20)))
	dir := t.TempDir()
	stop := startCopying(t, pubsubio.Source(pubsubio.Options{URL: sqsURL("q.fifo")}), dir)
	eventually(t, "the messages", func() bool { return len(committed(t, dir)) >= 20 })
	stop()
	if got := committed(t, dir); !slices.Equal(got, events(0, 20)) {
		t.Error(got)
	}
}

func withRabbit(t testing.TB, use func(*amqp.Channel)) {
	conn, err := amqp.Dial(rabbitURL)
	must(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(t, err)
	use(ch)
}

// startRabbit starts a broker whose exchange x routes the key k to the durable queue q.
func startRabbit(t testing.TB) *process {
	program, dir := executable(t, "MILLRACE_RABBITMQ", "/usr/lib/rabbitmq/bin/rabbitmq-server"), t.TempDir()
	// Erlang would otherwise start a port mapper that outlives the test.
	startProcess(t, "127.0.0.1:25625", func() *exec.Cmd { return exec.Command("epmd", "-address", "127.0.0.1", "-port", "25625") })
	server := startProcess(t, rabbitAddress, func() *exec.Cmd {
		cmd := exec.Command(program)
		cmd.Env = append(os.Environ(), "HOME="+dir, "ERL_EPMD_PORT=25625", "RABBITMQ_NODENAME=test@localhost",
			"RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "RABBITMQ_NODE_PORT=25624", "RABBITMQ_DIST_PORT=25626",
			"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-start_epmd false -kernel inet_dist_use_interface {127,0,0,1} +sbwt none",
			"RABBITMQ_MNESIA_BASE="+dir, "RABBITMQ_LOG_BASE="+dir, "RABBITMQ_CONF_ENV_FILE="+filepath.Join(dir, "none"),
			"RABBITMQ_CONFIG_FILE="+filepath.Join(dir, "none"), "RABBITMQ_ENABLED_PLUGINS_FILE="+filepath.Join(dir, "plugins"))
		return cmd
	})
	withRabbit(t, func(ch *amqp.Channel) {
		must(t, ch.ExchangeDeclare("x", "direct", true, false, false, false, nil))
		_, err := ch.QueueDeclare("q", true, false, false, false, nil)
		must(t, err)
		must(t, ch.QueueBind("q", "k", "x", false, nil))
	})
	return server
}

func TestRabbitKilled(t *testing.T) {
	server := startRabbit(t)
	keyed := func(string) string { return "k" }
	if err := write(t.Context(), textSink("rabbit://x", nil), events(0, 1)); !strings.Contains(fmt.Sprint(err), "NO_ROUTE") {
		t.Errorf("an unroutable message: got %v", err)
	}
	killTest{
		source: "rabbit", batch: 50, restartServer: server.restart,
		publish: func(bodies []string) error { return write(t.Context(), textSink("rabbit://x", keyed), bodies) },
		drained: func() bool { return true }, // redeliveries precede new messages
	}.run(t)
}

func TestRabbitErrorsHaveNoSecrets(t *testing.T) {
	for _, url := range []string{"amqp://user:hunter2@127.0.0.1:25649", "amqp://user:hunter/2@127.0.0.1:25649"} {
		t.Setenv("RABBIT_SERVER_URL", url)
		if got := failure(t, rabbitSource()); !strings.Contains(got, "pubsubio") || strings.Contains(got, "hunter") {
			t.Error(got)
		}
	}
}
