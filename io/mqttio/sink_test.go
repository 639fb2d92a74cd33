package mqttio

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/io/internal/broker"
)

func TestALowerPacketLimitRejectsAStoredMessage(t *testing.T) {
	messages := []broker.OutgoingMessage{{Route: "a", Data: make([]byte, 10)}, {Route: "a", Data: make([]byte, 100)}}
	err := publisher{maxPacketBytes: 100}.Publish(t.Context(), messages)
	if rejected, ok := errors.AsType[broker.RejectedError](err); !ok || rejected.Index != 1 {
		t.Errorf("got the error %v, want the rejection of the second message", err)
	}
}
