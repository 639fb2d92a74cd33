package inbox

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A recordParser returns the arguments of [Inbox.TryAppend] for a test's record.
type recordParser = func(*scripted.Record) (batchID string, _ []message.Message, _ error)

// HasPartitions implements [scripted.MessageSource].
func (runnerFacade) HasPartitions() bool { return false }

// ParseScriptedWith is called by package httpio, whose records are requests.
func (r runnerFacade) ParseScriptedWith(parse recordParser) { r.inbox.parseScripted = parse }

func parseOneMessage(r *scripted.Record) (string, []message.Message, error) {
	return "", []message.Message{{ID: string(r.Key), Topic: r.Topic, Data: r.Value, Attributes: r.Headers}}, nil
}

// openScripted returns a reader of a test's records, which skips duplicates as the reader of a log does.
func (in *Inbox) openScripted(feed *scripted.Feed, split source.Split) (source.Reader[message.Message], error) {
	ids := new(newRecentIDs(in.opts.DeduplicateFor, in.opts.identity()))
	if in.receiver.RejectReusedIDs {
		ids.identity = byID
	}
	next := 0
	return scripted.Open(feed, split, func(_ context.Context, p *scripted.Partition, offset int, emit func(*message.Message, model.Timestamp)) error {
		for ; next < offset; next++ { // after a restart, the earlier records restore the IDs
			if err := in.emitScripted(p.Records[next], ids, func(*message.Message, model.Timestamp) {}); err != nil {
				return err
			}
		}
		next++
		return in.emitScripted(p.Records[offset], ids, emit)
	})
}

func (in *Inbox) emitScripted(r *scripted.Record, ids *recentIDs, emit func(*message.Message, model.Timestamp)) error {
	batchID, messages, err := in.parseScripted(r)
	if err != nil || len(messages) == 0 {
		return err
	}
	for _, e := range entriesOf(batchID, messages, r.Time) {
		duplicate, reused := ids.add(&e)
		if reused && in.receiver.RejectReusedIDs {
			return fmt.Errorf("the inbox rejects this record, so it never reaches the job: %w", ErrReusedID)
		}
		if duplicate {
			continue
		}
		for decoder := (messageDecoder{rest: e.Data}); len(decoder.rest) > 0; {
			if err := decoder.next(); err != nil {
				return err
			}
			m := decoder.current
			if m.Time.IsZero() {
				m.Time = e.Time.Time()
			}
			emit(&m, model.TimestampOf(m.Time))
		}
	}
	return nil
}
