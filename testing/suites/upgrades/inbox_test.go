package upgrades

import (
	"context"
	"strconv"
	"testing"

	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// The first job may stop before it has read its messages, and the second one receives messages during its rebuild.
func TestARebuildKeepsTheMessagesOfAnInbox(t *testing.T) {
	w := newWorld(t)
	start := func(withTotal bool, values ...string) runners.Job {
		appended := make(chan error, 1)
		in := inbox.New(inbox.Options{Name: "orders"}, inbox.Receiver{Consume: func(ctx context.Context, in *inbox.Inbox) (err error) {
			for i := 0; i < len(values) && err == nil; i++ {
				err = in.Append(ctx, message.Message{ID: values[i], Data: []byte(values[i])})
			}
			appended <- err
			<-ctx.Done()
			return ctx.Err()
		}})
		var p model.Pipeline
		orders := upsertTable(transforms.Map(message.Read(&p, in, message.Options[string]{Codec: message.Text()}), func(s string) row {
			n, _ := strconv.ParseInt(s, 10, 64)
			return model.KVOf(n, n)
		}), "orders table")
		if w.upsert(orders, "copy"); withTotal {
			w.upsert(total(orders, "total"), "total")
		}
		job := w.runner.Start(t.Context(), &p)
		select {
		case err := <-appended:
			if err != nil {
				t.Fatal(err)
			}
		case <-job.Done():
		}
		return job
	}
	stop := func(job runners.Job, drain bool) {
		_, stopping := job.StopWithSavepoint(t.Context(), "", drain)
		if _, err := job.Wait(); stopping != nil || err != nil && err != runners.ErrStopped {
			t.Fatal(stopping, err)
		}
	}
	stop(start(false, "1", "20", "300"), false)
	stop(start(true, "300", "4000"), true)
	w.db("copy").want(1, 1, 20, 20, 300, 300, 4000, 4000)
	w.db("total").want(0, 4321)
}
