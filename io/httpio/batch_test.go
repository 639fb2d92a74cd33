package httpio_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/outbox"
)

func TestBatchBodies(t *testing.T) {
	for contentType, want := range map[string]string{
		"":                                `["[11,22]" "[33,44]" "[55]"]`,
		"application/json; charset=utf-8": `["[11,22]" "[33,44]" "[55]"]`,
		"application/x-ndjson":            `["11\n22\n" "33\n44\n" "55\n"]`,
	} {
		var bodies []string
		o := httpio.SinkOptions[string]{Header: http.Header{"content-type": {contentType}}, Batch: &outbox.BatchOptions[string]{MaxBytes: 9}}
		must(t, prepare(t, o, "11 22 33 44 55", func(_ http.ResponseWriter, body, _ string) { bodies = append(bodies, body) })())
		if got := fmt.Sprintf("%q", bodies); got != want {
			t.Errorf("%s: got %s, want %s", contentType, got, want)
		}
	}
}

func TestEachElementOfARejectedBatchIsReported(t *testing.T) {
	var rejected []string
	o := httpio.SinkOptions[string]{Batch: &outbox.BatchOptions[string]{MaxCount: 2}, OnReject: func(word string, _ error) error {
		rejected = append(rejected, word)
		return nil
	}}
	must(t, prepare(t, o, "1 2 3 4 5", func(w http.ResponseWriter, body, _ string) {
		if strings.Contains(body, "3") {
			w.WriteHeader(400)
		}
	})())
	if fmt.Sprint(rejected) != "[3 4]" {
		t.Errorf("got %v", rejected)
	}
}

func TestAFailureInASuccessfulResponseRepeatsTheBatch(t *testing.T) {
	var requests []string
	o := httpio.SinkOptions[string]{Batch: new(outbox.BatchOptions[string]), CheckResponse: func(body []byte) error {
		if string(body) == "1" {
			return errors.New("an item failed")
		}
		return nil
	}}
	commit := prepare(t, o, "1 2", func(w http.ResponseWriter, body, key string) {
		requests = append(requests, key+body)
		fmt.Fprint(w, len(requests))
	})
	if first, second := commit(), commit(); first == nil || second != nil || len(requests) != 2 || requests[0] != requests[1] {
		t.Errorf("got %v, %v, %q", first, second, requests)
	}
}
