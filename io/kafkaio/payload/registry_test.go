package payload_test

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
	"google.golang.org/protobuf/types/known/apipb"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/kafkaio/payload"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// schemaRegistry starts an in-process schema registry.
func schemaRegistry(t testing.TB) (*srfake.Registry, *sr.Client) {
	t.Helper()
	fake := srfake.New()
	t.Cleanup(fake.Close)
	client, err := sr.NewClient(sr.URLs(fake.URL()))
	if err != nil {
		t.Fatal(err)
	}
	return fake, client
}

// withRegisteredSchema returns f bound to a registry that contains the schema under ID 0x107.
func withRegisteredSchema[T any](t testing.TB, f payload.Format[T], kind sr.SchemaType, schema string) payload.Format[T] {
	t.Helper()
	fake, client := schemaRegistry(t)
	fake.SeedSchema("visits-value", 1, 0x107, sr.Schema{Type: kind, Schema: schema})
	f, err := f.Registered(t.Context(), client, "visits-value")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestUnusableRegistriesAreReported(t *testing.T) {
	fake, client := schemaRegistry(t)
	fake.SeedSchema("visits-value", 1, 1, sr.Schema{Type: sr.TypeAvro, Schema: avroSchema})
	fake.SeedSchema("shop-value", 1, 2, sr.Schema{Type: sr.TypeProtobuf, Schema: `package shop; message Order {}`})

	_, err := payload.JSON[visit]().Registered(t.Context(), client, "vists-value")
	wantError(t, err, `subject "vists-value" not found`, "check its name")
	_, err = payload.JSON[visit]().Registered(t.Context(), client, "visits-value")
	wantError(t, err, `subject "visits-value"`, "the schema type is AVRO, not JSON")
	_, err = payload.Protobuf[apipb.Mixin]().Registered(t.Context(), client, "shop-value")
	wantError(t, err, `subject "shop-value"`, "has no message google.protobuf.Mixin")
	number := avro.MustParse(`{"type": "record", "name": "visit", "fields": [{"name": "name", "type": "long"}]}`)
	_, err = payload.Avro[visit](number).Registered(t.Context(), client, "visits-value")
	wantError(t, err, `subject "visits-value"`, "name")

	fake.Close()
	_, err = payload.JSON[visit]().Registered(t.Context(), client, "visits-value")
	wantError(t, err, "schema registry request failed", "check the address")
}

// Producers switch to a new schema while the job is running. If the registry is down at that moment, the job fails and
// no record becomes a dead letter. Once the registry is back, all records are read.
func TestANewSchemaWhileTheRegistryIsDown(t *testing.T) {
	fake, client := schemaRegistry(t)
	fake.SeedSchema("visits-value", 1, 1, sr.Schema{Schema: avroSchema})
	format, err := payload.Avro[visit](visits).Registered(t.Context(), client, "visits-value")
	if err != nil {
		t.Fatal(err)
	}
	fake.SeedSchema("visits-value", 2, 2, sr.Schema{Schema: `{"type": "record", "name": "visit", "fields": [
		{"name": "seconds", "type": "int"}, {"name": "name", "type": "string"}]}`})
	var down atomic.Bool
	var asked atomic.Int64
	fake.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		asked.Add(1)
		if down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return down.Load()
	})
	run := func() ([]visit, error) {
		var p model.Pipeline
		var records []kafkaio.Record
		for range 100 {
			records = append(records, kafkaio.Record{Topic: "visits", Value: []byte("\x00\x00\x00\x00\x02\x0a\x02a")})
		}
		var bad transforms.DeadLetters[kafkaio.Record]
		good := transforms.TryMap(transforms.Create(&p, records...), format.Value, bad.To())
		transforms.ForEach(bad.Collection(), func(d transforms.DeadLetter[kafkaio.Record]) { t.Errorf("a dead letter: %s", d.Cause) })
		return direct.Collect(t.Context(), good)
	}

	down.Store(true)
	_, err = run()
	wantError(t, err, "topic visits, partition 0, offset 0: value: schema 2: schema registry request failed")
	down.Store(false)
	asked.Store(0)
	got, err := run()
	if err != nil {
		t.Fatal(err)
	}
	if len(got) != 100 || got[0] != (visit{"a", "/"}) {
		t.Errorf("read %d visits, %v", len(got), got)
	}
	if n := asked.Load(); n != 1 {
		t.Errorf("the registry was asked %d times, want once", n)
	}
}

// handlerTransport is an HTTP transport that calls the registry's handler directly, so that the test can use a fake clock.
type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result(), nil
}

// A producer registers a schema and uses it immediately. The schema reaches the queried registry node two seconds
// later. Schema ID 9 is never registered.
func TestASchemaThatTheRegistryDoesNotKnowYet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := srfake.NewRegistry()
		client, err := sr.NewClient(sr.HTTPClient(&http.Client{Transport: handlerTransport{fake.Handler()}}))
		if err != nil {
			t.Fatal(err)
		}
		schema := sr.Schema{Type: sr.TypeJSON, Schema: jsonSchema}
		fake.SeedSchema("visits-value", 1, 1, schema)
		format, err := payload.JSON[visit]().Registered(t.Context(), client, "visits-value")
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(2*time.Second, func() { fake.SeedSchema("visits-value", 2, 2, schema) })
		if _, err := format.Decode([]byte("\x00\x00\x00\x00\x02{}")); err != nil {
			t.Error(err)
		}
		began := time.Now()
		for range 100 {
			_, err := format.Decode([]byte("\x00\x00\x00\x00\x09{}"))
			wantError(t, err, "has no schema with the ID 9")
		}
		if took := time.Since(began); took > 6*time.Second {
			t.Errorf("100 records with an unknown schema ID delayed the others for %v", took)
		}
	})
}

func TestASchemaThatRefersToOthers(t *testing.T) {
	fake, client := schemaRegistry(t)
	fake.SeedSchema("page", 1, 1, sr.Schema{Schema: `{"type": "record", "name": "page", "fields": [{"name": "path", "type": "string"}]}`})
	fake.SeedSchema("visits-value", 1, 2, sr.Schema{
		Schema:     `{"type": "record", "name": "visit", "fields": [{"name": "page", "type": "page"}]}`,
		References: []sr.SchemaReference{{Name: "page", Subject: "page", Version: 1}},
	})
	type page struct {
		Path string `avro:"path"`
	}
	type visit struct {
		Page page `avro:"page"`
	}
	format, err := payload.Avro[visit](avro.MustSchemaFor[visit]()).Registered(t.Context(), client, "visits-value")
	if err != nil {
		t.Fatal(err)
	}
	checkWireFormat(t, format, visit{page{"/a"}}, "00 00000002 042f61", "")
}
