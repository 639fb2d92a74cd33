package queues

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"gocloud.dev/pubsub"

	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/pubsubio"
)

var forbiddenInXML = regexp.MustCompile(`[\x00-\x08\x0b\x0c\x0e-\x1f\x{fffe}\x{ffff}]`)

// startStrictAmazon starts a stand-in for SQS and SNS that enforces their limits on requests and characters. It returns
// the driver's URL, and a function that returns the decoded bodies.
func startStrictAmazon(t *testing.T, scheme string) (url string, received func() []string) {
	type entry struct {
		MessageBody       string
		MessageAttributes map[string]any
	}
	var mu sync.Mutex
	var bodies []string
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var batch struct{ Entries []entry }
		accepted, rejected := `{}`, `{"__type":%q}`
		if scheme == "awssqs" {
			_ = json.NewDecoder(r.Body).Decode(&batch) // a failure shows as missing messages
		} else {
			accepted, rejected = `<PublishBatchResponse><PublishBatchResult/></PublishBatchResponse>`, `<ErrorResponse><Error><Code>%s</Code></Error></ErrorResponse>`
			for i := 1; r.FormValue(fmt.Sprintf("PublishBatchRequestEntries.member.%d.Id", i)) != ""; i++ {
				member := fmt.Sprintf("PublishBatchRequestEntries.member.%d.", i)
				batch.Entries = append(batch.Entries, entry{r.FormValue(member + "Message"), map[string]any{r.FormValue(member + "MessageAttributes.entry.1.Name"): true}})
			}
		}
		time.Sleep(100 * time.Millisecond) // the driver batches only while its requests are in flight
		var decoded []string
		size, code := 0, ""
		for _, e := range batch.Entries {
			if size += len(e.MessageBody); size > 256<<10 {
				code = "BatchRequestTooLong"
			} else if e.MessageBody == "" || forbiddenInXML.MatchString(e.MessageBody) {
				code = "InvalidMessageContents"
			}
			if e.MessageAttributes["base64encoded"] != nil {
				body, _ := base64.StdEncoding.DecodeString(e.MessageBody)
				e.MessageBody = string(body)
			}
			decoded = append(decoded, e.MessageBody)
		}
		if code != "" {
			http.Error(w, fmt.Sprintf(rejected, code), http.StatusBadRequest)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		bodies = append(bodies, decoded...)
		fmt.Fprint(w, accepted)
	}))
	t.Cleanup(s.Close)
	t.Setenv("AWS_ENDPOINT_URL", s.URL)
	return scheme + "://" + s.Listener.Addr().String() + "/1/q?endpoint=" + s.URL, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return bodies
	}
}

var binaryBodies = []string{"\x08\x01", "", "\uffff", "\xff\x00", "text\n"}

func TestAmazonLimits(t *testing.T) {
	large := events(0, 256)
	for i := range large {
		large[i] += strings.Repeat("x", 120_000)
	}
	for _, scheme := range []string{"awssqs", "awssns"} {
		for name, bodies := range map[string][]string{"large": large, "binary": binaryBodies} {
			t.Run(scheme+"/"+name, func(t *testing.T) {
				url, received := startStrictAmazon(t, scheme)
				must(t, write(t.Context(), textSink(url, nil), bodies))
				sameElements(t, received(), bodies)
			})
		}
	}
}

func TestSQSDriverDecodesBinaryBodies(t *testing.T) {
	startSQS(t, "q", nil)
	must(t, write(t.Context(), textSink(sqsURL("q"), nil), binaryBodies))
	sub, err := pubsub.OpenSubscription(t.Context(), sqsURL("q"))
	must(t, err)
	defer sub.Shutdown(t.Context())
	var got []string
	for range binaryBodies {
		m, err := sub.Receive(t.Context())
		must(t, err)
		m.Ack()
		got = append(got, string(m.Body))
	}
	sameElements(t, got, binaryBodies)
}

func TestAmazonSinkRejectsOversizedMessagesBeforeTheCheckpoint(t *testing.T) {
	for scheme, limit := range map[string]int{"awssqs": 1 << 20, "awssns": 256 << 10} {
		s := pubsubio.Sink(pubsubio.SinkOptions[string]{URL: scheme + "://" + motoAddress + "/1/q", Codec: message.Text()})
		must(t, writeWithoutCommit(t, s, strings.Repeat("x", limit-100)))
		for _, body := range []string{strings.Repeat("x", limit), strings.Repeat("\xff", limit*4/5)} {
			if err := writeWithoutCommit(t, s, body); !strings.Contains(fmt.Sprint(err), "accepts at most") {
				t.Errorf("%s: got %v", scheme, err)
			}
		}
	}
}
