package inbox

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
)

// SetClock replaces the clock that timestamps entries.
func (in *Inbox) SetClock(now func() time.Time) { in.now = now }

// AppendEntry stores the messages as one entry with exactly the given ID.
func (in *Inbox) AppendEntry(ctx context.Context, id string, messages []message.Message) error {
	return in.attached.Load().Append(ctx, []msglog.Entry{{ID: id, Time: model.TimestampOf(in.now()), Data: encodeMessages(messages)}})
}
