package httpio_test

import (
	"bytes"
	"compress/gzip"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

var quiet = slog.New(slog.DiscardHandler)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start runs a job that reads a new endpoint. The function drain ends the job and returns the messages.
func start(t *testing.T, o httpio.Options) (e *httpio.Endpoint, drain func() []message.Message) {
	o.Inbox.Name = "events"
	e = httpio.Source(o)
	var p model.Pipeline
	var got []message.Message
	transforms.ForEach(transforms.Read(&p, e), func(m message.Message) { got = append(got, m) })
	job := direct.Runner{Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: time.Hour}, Logger: quiet}.Start(t.Context(), &p)
	t.Cleanup(func() { <-job.Done() })
	_, err := job.Checkpoint(t.Context(), "") // waits until the job is running
	must(t, err)
	return e, func() []message.Message {
		_, err := job.StopWithSavepoint(t.Context(), "", true)
		must(t, err)
		return got
	}
}

// newPost returns a POST request from localhost. The headers argument alternates names and values.
func newPost(body string, headers ...string) *http.Request {
	r := httptest.NewRequest("POST", "http://localhost/events", strings.NewReader(body))
	r.RemoteAddr = "127.0.0.1:1"
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	return r
}

func wantResponse(t *testing.T, e http.Handler, r *http.Request, status int, text string) http.Header {
	t.Helper()
	w := httptest.NewRecorder()
	if e.ServeHTTP(w, r); w.Code != status || !strings.Contains(w.Body.String(), text) {
		t.Errorf("%v: got %d %s, want %d with %q", r.Header, w.Code, w.Body, status, text)
	}
	return w.Header()
}

func wantData(t *testing.T, messages []message.Message, want ...string) {
	t.Helper()
	var got []string
	for _, m := range messages {
		got = append(got, string(m.Data))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func gzipped(s string) string {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	io.WriteString(z, s)
	z.Close()
	return b.String()
}

func TestBodyFormats(t *testing.T) {
	e, drain := start(t, httpio.Options{})
	var want []string
	for _, c := range []struct {
		request *http.Request
		want    []string
	}{
		{newPost("{\n  \"a\": 1\n}\n"), []string{"{\n  \"a\": 1\n}"}},
		{newPost(` [ {"a":"],"} , [2], 3 ] `, "Content-Type", "Application/JSON; charset=utf-8"), []string{`{"a":"],"}`, "[2]", "3"}},
		{newPost("\uFEFF{}\r\n\r\n{\"b\":2}", "Content-Type", "application/x-ndjson"), []string{"{}", `{"b":2}`}},
		{newPost(`{}{}`, "Content-Type", "application/x-www-form-urlencoded"), []string{"{}", "{}"}},
		{newPost(`[]`), nil},
		{newPost("[\"a\",1]\n[\"b\",2]\n"), []string{`["a",1]`, `["b",2]`}},
		{newPost("[]\n{}\n[1,2]"), []string{"[]", "{}", "[1,2]"}},
		{newPost(`["a",1]`, "Content-Type", "application/x-ndjson"), []string{`["a",1]`}},
		{newPost("payload=%7B%22a%22%3A+1%7D", "Content-Type", "application/x-www-form-urlencoded"), []string{`{"a": 1}`}},
		{newPost(gzipped("1\n")+gzipped("2\n"), "Content-Encoding", "GZIP"), []string{"1", "2"}},
		{newPost("\x00\n\x01", "Content-Type", "application/x-protobuf"), []string{"\x00\n\x01"}},
	} {
		wantResponse(t, e, c.request, 202, fmt.Sprintf(`{"accepted":%d}`, len(c.want)))
		want = append(want, c.want...)
	}
	wantData(t, drain(), want...)
}

func TestARejectedRequestStoresNothing(t *testing.T) {
	e, drain := start(t, httpio.Options{MaxBodyBytes: 1 << 18})
	for _, body := range []string{"{}\n{\"a\":}", "[1,]", "[1,", "[1 2]", "[", "007", "a=1&b=2", "{},{}"} {
		wantResponse(t, e, newPost(body), 400, "invalid JSON in line")
	}
	unsized := newPost(strings.Repeat(" ", 1<<18+1))
	unsized.ContentLength = -1
	wantResponse(t, e, unsized, 413, "exceeds 262144 bytes")
	wantResponse(t, e, newPost(strings.Repeat(" ", 1<<18+1)), 413, "exceeds 262144 bytes")
	wantResponse(t, e, newPost(gzipped(strings.Repeat(" ", 1<<20+1)), "Content-Encoding", "gzip"), 413, "decompressed")
	wantResponse(t, e, newPost(strings.Repeat("1\n", 100_001)), 413, "more than 100000 events")
	wantResponse(t, e, newPost(gzipped("1\n2\n")[:20], "Content-Encoding", "gzip"), 400, "not valid gzip")
	wantResponse(t, e, newPost("1", "Content-Encoding", "br"), 415, "use gzip")
	wantResponse(t, e, newPost("1", "Idempotency-Key", strings.Repeat("k", 1025)), 400, "limit is 1024")
	get := newPost("1")
	get.Method = "GET"
	wantResponse(t, e, get, 405, "POST")
	wantData(t, drain())
	wantResponse(t, e, newPost("1"), 503, "starting or stopping")
}

func TestARetryWithTheSameKeyIsCountedOnce(t *testing.T) {
	e, drain := start(t, httpio.Options{})
	for _, key := range []string{"a", "b", "a"} {
		wantResponse(t, e, newPost("[1,1]", "Idempotency-Key", key), 202, "2")
	}
	wantData(t, drain(), "1", "1", "1", "1")
}

func TestCloudEventsAreDeduplicatedAcrossModes(t *testing.T) {
	e, drain := start(t, httpio.Options{Headers: []string{"X-Tenant"}})
	const first = `{"specversion":"1.0","id":"1","source":"/a b","type":"sold","time":"2024-02-29T12:00:00+01:00","count":3,"data":{"n":1}}`
	wantResponse(t, e, newPost(first, "Content-Type", "application/cloudevents+json", "X-Tenant", "acme"), 202, "1")
	wantResponse(t, e, newPost(`{"n":1}`, "Ce-Specversion", "1.0", "Ce-Id", "1", "Ce-Source", "/a%20b"), 202, "1")
	wantResponse(t, e, newPost(`[1,2]`, "Ce-Specversion", "1.0", "Ce-Id", "1", "Ce-Source", "/other"), 202, "1")
	wantResponse(t, e, newPost(`[`+first+`,{"id":"2","source":"s","data_base64":"aGk="},{"id":"3","source":"s","datacontenttype":"text/plain","data":"text"}]`,
		"Content-Type", "application/cloudevents-batch+json"), 202, "3")
	wantResponse(t, e, newPost(`[`+first+`,{"source":"s"}]`, "Content-Type", "application/cloudevents-batch+json"), 400, "event 2: a CloudEvent needs an id")
	got := drain()
	wantData(t, got, `{"n":1}`, "[1,2]", "hi", "text")
	if m := got[0]; m.Time.Hour() != 11 || m.Attributes["type"] != "sold" || m.Attributes["count"] != "3" || m.Attributes["X-Tenant"] != "acme" || m.Topic != "/events" {
		t.Errorf("the first message is %+v", m)
	}
}

func TestAFullInboxRespondsWith429(t *testing.T) {
	e, drain := start(t, httpio.Options{Inbox: inbox.Options{MaxBytes: 1}})
	wantResponse(t, e, newPost("1"), 202, "1")
	if h := wantResponse(t, e, newPost("2"), 429, "full"); h.Get("Retry-After") == "" {
		t.Error("no Retry-After")
	}
	wantData(t, drain(), "1")
}

func TestWithoutAuthenticationOnlyLocalProgramsAreAccepted(t *testing.T) {
	e, drain := start(t, httpio.Options{})
	remote, rebound := newPost("1"), newPost("1")
	remote.RemoteAddr, rebound.Host = "192.0.2.1:1", "example.com"
	for _, r := range []*http.Request{remote, rebound, newPost("1", "Origin", "https://example.com")} {
		wantResponse(t, e, r, 403, "only local clients")
	}
	wantData(t, drain())
}

func TestTokensAndSignatures(t *testing.T) {
	mac := func(text string) []byte {
		h := hmac.New(sha256.New, []byte("secret"))
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	b64, now, old := base64.StdEncoding.EncodeToString, fmt.Sprint(time.Now().Unix()), fmt.Sprint(time.Now().Unix()-3600)
	standard := func(at string) []string {
		return []string{"Webhook-Id", "m", "Webhook-Timestamp", at, "Webhook-Signature", "v1,AAAA v1," + b64(mac("m."+at+".1"))}
	}
	svix := func(at string) []string {
		return []string{"Svix-Id", "m", "Svix-Timestamp", at, "Svix-Signature", "v1," + b64(mac("m."+at+".1"))}
	}
	stripe := func(at string) []string {
		return []string{"Stripe-Signature", "t=" + at + ",v1=" + hex.EncodeToString(mac(at+".1"))}
	}
	for _, c := range []struct {
		opts         httpio.Options
		right, wrong []string
	}{
		{httpio.Options{Token: "secret"}, []string{"Authorization", "bearer secret"}, []string{"Authorization", "Bearer secre"}},
		{httpio.Options{Signature: httpio.BodyHMAC("Sig", "secret")}, []string{"Sig", "sha256=" + hex.EncodeToString(mac("1"))}, []string{"Sig", "sha256=" + hex.EncodeToString(mac("2"))}},
		{httpio.Options{Signature: httpio.BodyHMAC("Sig", "secret")}, []string{"Sig", b64(mac("1"))}, []string{"Authorization", "Bearer "}},
		{httpio.Options{Signature: httpio.StandardWebhooks("whsec_" + b64([]byte("secret")))}, standard(now), standard(old)},
		{httpio.Options{Signature: httpio.StandardWebhooks(b64([]byte("secret")))}, svix(now), svix(old)},
		{httpio.Options{Signature: httpio.Stripe("secret"), AllowMissingIDs: true}, stripe(now), stripe(old)},
	} {
		e, drain := start(t, c.opts)
		wantResponse(t, e, newPost("1"), 401, "missing or wrong")
		wantResponse(t, e, newPost("1", c.wrong...), 401, "missing or wrong")
		wantResponse(t, e, newPost("1", c.right...), 202, "1")
		got := drain()
		if wantData(t, got, "1"); strings.Contains(fmt.Sprint(got, e, e.Describe()), "secret") {
			t.Errorf("the secret is in %v or %v", got, e)
		}
	}
}

func freeAddress(t testing.TB) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	return l.Addr().String()
}

func TestClientCertificatesAndSlowBodiesOnItsOwnServer(t *testing.T) {
	issuer := httptest.NewTLSServer(nil) // provides a self-signed certificate for 127.0.0.1
	issuer.Close()
	pool := x509.NewCertPool()
	pool.AddCert(issuer.Certificate())
	identity := clientIdentity(t)
	clients := x509.NewCertPool()
	clients.AddCert(identity.Leaf)
	address := freeAddress(t)
	_, drain := start(t, httpio.Options{Listen: address, Timeout: 2 * time.Second, TLS: &tls.Config{Certificates: issuer.TLS.Certificates, ClientCAs: clients}})
	post := func(body io.Reader, certificates ...tls.Certificate) int {
		client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool, Certificates: certificates}}}
		defer client.CloseIdleConnections()
		r, err := client.Post("https://"+address, "application/json", body)
		must(t, err)
		r.Body.Close()
		return r.StatusCode
	}
	stalled, w := io.Pipe()
	defer w.Close()
	if got := []int{post(strings.NewReader("1")), post(strings.NewReader("2"), identity), post(stalled, identity)}; !slices.Equal(got, []int{401, 202, 408}) {
		t.Errorf("the statuses are %v", got)
	}
	wantData(t, drain(), "2")
}

func clientIdentity(t *testing.T) tls.Certificate {
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	must(t, err)
	leaf, err := x509.ParseCertificate(der)
	must(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: leaf}
}

func TestARetriedBatchWithAnotherHeaderIsCountedOnce(t *testing.T) {
	e, drain := start(t, httpio.Options{Headers: []string{"X-Retry"}})
	body := strings.Repeat(`{"customer":"ada","cents":250}`+"\n", 20_000)
	wantResponse(t, e, newPost(body, "Idempotency-Key", "k"), 202, "20000")
	wantResponse(t, e, newPost(body, "Idempotency-Key", "k", "X-Retry", strings.Repeat("x", 100)), 202, "20000")
	if n := len(drain()); n != 20_000 {
		t.Errorf("got %d events", n)
	}
}

func TestQuotedCloudEventHeadersAreUnquoted(t *testing.T) {
	e, drain := start(t, httpio.Options{})
	wantResponse(t, e, newPost(`{"id":"a \"b\"","source":"s","data":1}`, "Content-Type", "application/cloudevents+json"), 202, "1")
	wantResponse(t, e, newPost("1", "Ce-Specversion", "1.0", "Ce-Id", `"a%20\"b\""`, "Ce-Source", `"s"`), 202, "1")
	wantData(t, drain(), "1")
}

// A stallingBody yields left bytes, adds them to read, and then blocks until release is closed.
type stallingBody struct {
	left    int
	read    *atomic.Int64
	release chan struct{}
}

func (b *stallingBody) Read(p []byte) (int, error) {
	if b.left == 0 {
		<-b.release
		return 0, io.ErrUnexpectedEOF
	}
	n := min(len(p), b.left)
	b.left -= n
	b.read.Add(int64(n))
	return n, nil
}

func TestTheBytesInFlightAreLimited(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large input")
	for _, length := range []int64{4 << 20, -1} {
		synctest.Test(t, func(t *testing.T) {
			e := httpio.Source(httpio.Options{})
			var read atomic.Int64
			var requests sync.WaitGroup
			release := make(chan struct{})
			for range 40 {
				r := newPost("")
				r.ContentLength, r.Body = length, io.NopCloser(&stallingBody{4<<20 - 1, &read, release})
				requests.Go(func() { wantResponse(t, e, r, 400, "reading the body") })
			}
			if synctest.Wait(); read.Load() > 70<<20 {
				t.Errorf("%d MiB are in memory", read.Load()>>20)
			}
			wantResponse(t, e, newPost("x"), 400, "invalid JSON") // a small request does not wait
			multiplexed := newPost(strings.Repeat(" ", 1<<20))
			multiplexed.ProtoMajor = 2
			wantResponse(t, e, multiplexed, 503, "too many large requests")
			close(release)
			requests.Wait()
		})
	}
}
