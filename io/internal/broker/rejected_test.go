package broker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/testutil/rowstore"
)

// A limitedPublisher rejects the messages of more than three bytes.
type limitedPublisher struct{ accepted []string }

func (*limitedPublisher) Close() {}

func (p *limitedPublisher) Publish(_ context.Context, messages []OutgoingMessage) error {
	for i, m := range messages {
		if len(m.Data) > 3 {
			return RejectedError{i, errors.New("too large")}
		}
		if !slices.Contains(p.accepted, m.ID) {
			p.accepted = append(p.accepted, m.ID)
		}
	}
	return nil
}

func TestRejectedMessagesAreQuarantinedOnRequest(t *testing.T) {
	messages := []OutgoingMessage{{"a", "x", []byte("1")}, {"b", "x", []byte("1234")}, {"c", "x", []byte("long")}, {"d", "x", []byte("2")}}
	p := new(limitedPublisher)
	store := new(rowstore.Store)
	err := publishAccepted(store.Context(t, rejection.NoRows), p, messages)
	if err == nil || !strings.Contains(err.Error(), "rejects the row with the key \"x\": too large") {
		t.Errorf("got the error %v", err)
	}
	for range 2 {
		if err := publishAccepted(store.Context(t, rejection.InvalidRows), p, messages); err != nil {
			t.Fatal(err)
		}
	}
	store.Want(t, "1234", `"long"`)
	if !slices.Equal(p.accepted, []string{"a", "d"}) {
		t.Errorf("the broker has accepted %q", p.accepted)
	}
}
