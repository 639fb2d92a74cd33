package pubsubio_test

import (
	"testing"

	"github.com/millrace/millrace/io/internal/readahead/readaheadtest"
	"github.com/millrace/millrace/io/pubsubio"
)

var fakeLongMessages = registerFakeService("longmessages")

func TestFewLongMessagesWaitForTheInbox(t *testing.T) {
	fakeLongMessages.bodies = readaheadtest.Bodies()
	readaheadtest.Check(t, pubsubio.Source(pubsubio.Options{URL: "longmessages://queue"}))
}
