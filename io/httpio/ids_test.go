package httpio_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/internal/state/msglog/locallog"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
)

// An hourlyLog moves the entries of each append the given number of hours further into the future.
type hourlyLog struct {
	msglog.Log
	hours, elapsed int
}

func (l *hourlyLog) Append(ctx context.Context, entries []msglog.Entry) error {
	for i := range entries {
		entries[i].Time = entries[i].Time.Add(time.Duration(l.elapsed) * time.Hour)
	}
	l.elapsed += l.hours
	return l.Log.Append(ctx, entries)
}

// attach gives a new endpoint an inbox in memory, as a runner would, and returns the job's log.
func attach(t *testing.T, o httpio.Options) (*httpio.Endpoint, *strings.Builder) {
	return attachHourly(t, o, 0)
}

func attachHourly(t *testing.T, o httpio.Options, hours int) (*httpio.Endpoint, *strings.Builder) {
	o.Inbox.Name = "events"
	e, logged := httpio.Source(o), new(strings.Builder)
	log, err := locallog.Open(locallog.Options{MaxBytes: 1 << 30, Logger: quiet})
	must(t, err)
	src, _ := source.As[msglog.Source](e)
	detach, err := src.Attach(ctxlog.WithLogger(t.Context(), slog.New(slog.NewTextHandler(logged, nil))), &hourlyLog{Log: log, hours: hours}, true)
	must(t, err)
	t.Cleanup(func() { detach(); log.Close() })
	return e, logged
}

// readAll returns the elements that src has available, and the resulting watermark.
func readAll[T any](t *testing.T, src source.Source[T]) (got []T, watermark model.Timestamp) {
	splits, err := src.Splits(t.Context(), 1)
	must(t, err)
	r, err := src.Open(t.Context(), splits[0])
	must(t, err)
	defer r.Close()
	for status := (source.Status{}); status.ResumeAfter == 0; {
		if c, ok := source.As[source.Clocked](r); ok {
			c.AdvanceProcessingTime(model.TimestampOf(time.Now()))
		}
		status, err = r.Read(t.Context(), 1000, func(v *T, _ model.Timestamp) { got = append(got, *v) })
		must(t, err)
	}
	return got, r.Watermark()
}

func sign(text string) string {
	h := hmac.New(sha256.New, []byte("secret"))
	h.Write([]byte(text))
	return fmt.Sprintf("%x", h.Sum(nil))
}

func TestAProvidersRetryAfterThreeDaysIsCountedOnce(t *testing.T) {
	for _, c := range []struct {
		signature httpio.Signature
		headers   func(id, body string) []string
	}{
		{httpio.Stripe("secret"), func(_, body string) []string {
			at := fmt.Sprint(time.Now().Unix())
			return []string{"Stripe-Signature", "t=" + at + ",v1=" + sign(at+"."+body)}
		}},
		{httpio.BodyHMAC("X-Hub-Signature-256", "secret"), func(id, body string) []string {
			return []string{"X-Hub-Signature-256", sign(body), "X-GitHub-Delivery", id}
		}},
		{httpio.BodyHMAC("X-Shopify-Hmac-Sha256", "secret"), func(id, body string) []string {
			return []string{"X-Shopify-Hmac-Sha256", sign(body), "X-Shopify-Webhook-Id", id}
		}},
		{httpio.StandardWebhooks("c2VjcmV0"), func(id, body string) []string {
			at := fmt.Sprint(time.Now().Unix())
			return []string{"Svix-Id", id, "Svix-Timestamp", at, "Svix-Signature", "v1," + sign(id+"."+at+"."+body)}
		}},
	} {
		e, _ := attachHourly(t, httpio.Options{Signature: c.signature}, 1)
		for hour := range 73 {
			id := fmt.Sprint("evt_", hour%72)
			body := `{"id":"` + id + `"}`
			r := newPost(body, c.headers(id, body)...)
			r.Header.Set("Idempotency-Key", fmt.Sprint(hour)) // a gateway's key for each delivery that it forwards
			wantResponse(t, e, r, 202, "1")
		}
		if got, _ := readAll(t, e); len(got) != 72 {
			t.Errorf("%v: got %d events", c.headers("", ""), len(got))
		}
	}
}

func TestAProvidersIDFieldDoesNotApplyToOtherSenders(t *testing.T) {
	e, _ := attach(t, httpio.Options{Signature: httpio.Stripe("secret"), Token: "token"})
	wantResponse(t, e, newPost(`{"id":1} {"id":1}`, "Authorization", "Bearer token"), 202, "2")
	got, _ := readAll(t, e)
	wantData(t, got, `{"id":1}`, `{"id":1}`)
}

func TestIDField(t *testing.T) {
	e, _ := attach(t, httpio.Options{IDField: "m.id"})
	const a, b = `{"m":{"id":"a"}}`, `{"m":{"id":9007199254740993}}`
	wantResponse(t, e, newPost(a), 202, "1")
	wantResponse(t, e, newPost(b+a), 202, "2")
	for _, invalid := range []string{`1`, `{"m":{}}`, `{"m":{"id":null}}`, `{"m":{"id":""}}`, `{"m":{"id":[1]}}`} {
		wantResponse(t, e, newPost(`{"m":{"id":"c"}} `+invalid), 400, "needs the field")
	}
	otherPath := newPost(a)
	otherPath.URL.Path = "/other"
	wantResponse(t, e, otherPath, 202, "1")
	got, _ := readAll(t, e)
	wantData(t, got, a, b, a)
}

func TestTheGuaranteeIsAtLeastOnceWithoutIDs(t *testing.T) {
	for want, options := range map[runners.Level][]httpio.Options{
		runners.AtLeastOnce: {{}, {Signature: httpio.BodyHMAC("Sig", "s")}, {Signature: httpio.Stripe("s"), Token: "t"}, {Signature: httpio.Stripe("s"), AllowMissingIDs: true}},
		runners.ExactlyOnce: {{IDHeader: "Idempotency-Key"}, {IDField: "id"}, {Signature: httpio.Stripe("s")}},
	} {
		for _, o := range options {
			var p model.Pipeline
			o.Inbox.Name = "events"
			textio.Write(message.Read(&p, httpio.Source(o), message.Options[string]{}), "out", textio.WriteOptions{})
			if got, err := (direct.Runner{Checkpoints: direct.Checkpoints{Dir: "state"}}).Guarantees(&p); err != nil || got[0].Level != want {
				t.Errorf("%+v: got %v, %v; want %s", o, got, err, want)
			}
		}
	}
}

func TestARequestWithoutTheDeclaredHeaderIsRejected(t *testing.T) {
	e, _ := attach(t, httpio.Options{IDHeader: "X-Id"})
	wantResponse(t, e, newPost("1"), 400, "needs the header X-Id")
	wantResponse(t, e, newPost("1", "X-Id", "a"), 202, "1")
	got, _ := readAll(t, e)
	wantData(t, got, "1")
}

func TestASignedRequestWithoutTheProvidersIDNeedsAnOption(t *testing.T) {
	o := httpio.Options{Signature: httpio.BodyHMAC("X-Hub-Signature-256", "secret")}
	e, _ := attach(t, o)
	wantResponse(t, e, newPost("1", "X-Hub-Signature-256", sign("1")), 400, "needs the header X-GitHub-Delivery")

	o.AllowMissingIDs = true
	e, logged := attach(t, o)
	wantResponse(t, e, newPost("1", "X-Hub-Signature-256", sign("1")), 202, "1")
	if strings.Contains(logged.String(), "WARN") {
		t.Errorf("the log is %q", logged)
	}
}

func TestAReusedKeyIsRejectedUnlessItMarksARetry(t *testing.T) {
	for skip, status := range map[bool]int{false: 422, true: 202} {
		e, _ := attach(t, httpio.Options{Inbox: inbox.Options{SkipReusedIDs: skip}})
		var p model.Pipeline
		message.Read(&p, e, message.Options[int]{})
		wantResponse(t, e, newPost("1", "Idempotency-Key", "k"), 202, "")
		wantResponse(t, e, newPost(strings.Repeat("2\n", 90_000), "Idempotency-Key", "k"), status, "") // several log entries
		wantResponse(t, e, newPost("1", "Idempotency-Key", "k"), 202, "")
		wantResponse(t, e, newPost("2", "Idempotency-Key", "new"), 202, "")
		got, _ := readAll(t, e)
		if counted := p.Metrics()[0].Value.Load(); len(got) != 2 || counted != 1 {
			t.Errorf("skip %v: %d events, and %d reused IDs; want 2 and 1", skip, len(got), counted)
		}
	}
}

func TestARetryOfStripeMayHaveAnotherBody(t *testing.T) {
	e, _ := attach(t, httpio.Options{Signature: httpio.Stripe("secret")})
	const first, retry = `{"id":"evt_1","pending_webhooks":2}`, `{"id":"evt_1","pending_webhooks":1}`
	for _, body := range []string{first, retry} {
		at := fmt.Sprint(time.Now().Unix())
		wantResponse(t, e, newPost(body, "Stripe-Signature", "t="+at+",v1="+sign(at+"."+body)), 202, "1")
	}
	got, _ := readAll(t, e)
	wantData(t, got, first)
}

func TestACloudEventFromTheFutureDoesNotAdvanceTheWatermark(t *testing.T) {
	e, _ := attach(t, httpio.Options{})
	past, future := time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	for i, at := range []time.Time{past, future} {
		wantResponse(t, e, newPost("1", "Ce-Specversion", "1.0", "Ce-Id", fmt.Sprint(i), "Ce-Source", "s", "Ce-Time", at.Format(time.RFC3339Nano)), 202, "1")
	}
	for w, want := range map[source.Watermarks]model.Timestamp{
		source.Monotonic(): model.TimestampOf(past),
		source.Monotonic().MaxAhead(10_000 * time.Hour): model.TimestampOf(future),
		source.Manual(): model.MinTimestamp,
	} {
		if got, watermark := readAll(t, message.Source(e, message.Options[int]{Watermarks: w})); len(got) != 2 || watermark != want {
			t.Errorf("%v: got %d events and the watermark %v, want %v", w, len(got), watermark, want)
		}
	}
}
