package checkpointer

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/internal/state/msglog/locallog"
	"github.com/millrace/millrace/internal/util/ctxlog"
)

// inboxLogs holds the message logs of an attempt's inbox sources.
type inboxLogs []attachedInboxLog

type attachedInboxLog struct {
	locallog.Log
	name   string
	detach func()
}

// openInboxes opens the logs and attaches them to their sources. Without a store, they are in memory.
func (o *pendingOutputs) openInboxes(store *checkpoint.Store, receive bool) error {
	nodes, err := msglog.InboxNodes(o.Plan.Pipeline)
	if err != nil {
		return permanentError{err}
	}
	for _, n := range nodes {
		if err := o.openInbox(msglog.SourceOf(n), store, receive); err != nil {
			return fmt.Errorf("%v: %s: opening the inbox: %w", n.Site, n.Name, err)
		}
	}
	return nil
}

func (o *pendingOutputs) openInbox(src msglog.Source, store *checkpoint.Store, receive bool) (err error) {
	if o.Host.Driver != nil {
		return permanentError{errors.New("a simulation cannot receive messages; read a replayable source instead")}
	}
	var in attachedInboxLog
	opts := locallog.Options{Logger: o.Log}
	in.name, opts.MaxBytes = src.Log()
	rebuilt := false
	if store == nil {
		o.Log.Warn("the inbox is in memory, so acknowledged messages are lost if the process ends", "inbox", in.name, "to do", "set -state-dir")
		in.Log, err = locallog.Open(opts)
	} else {
		opts.FS, opts.Dir, opts.Retain = o.FS, o.FS.PathJoin(o.Dir, checkpoint.InboxDir, in.name), store.RetainedCount()
		in.Log, rebuilt, err = locallog.Resume(opts, store, in.name)
	}
	if err != nil {
		return err
	}
	if rebuilt {
		o.Log.Warn("the inbox was restored from the checkpoint, and lacks any messages that were acknowledged after it", "inbox", in.name,
			"to do", "nothing if the job stopped with this checkpoint; otherwise have the senders repeat their messages since then")
	}
	if in.detach, err = src.Attach(ctxlog.WithLogger(o.Context, o.Log), in.Log, receive); err != nil {
		return errors.Join(err, in.Close())
	}
	o.inboxes = append(o.inboxes, in)
	return nil
}

func (list inboxLogs) beginCheckpoint() {
	for _, in := range list {
		in.BeginCheckpoint()
	}
}

// setRejectMessages makes the inbox sources reject or accept new messages. Inboxes start rejecting messages before a
// job's last checkpoint, so that the checkpoint contains every acknowledged message.
func (list inboxLogs) setRejectMessages(reject bool) {
	for _, in := range list {
		in.SetRejectAppends(reject)
	}
}

func (list inboxLogs) snapshot(store *checkpoint.Store) error {
	for _, in := range list {
		if err := in.Snapshot(store, in.name); err != nil {
			return fmt.Errorf("inbox %s: %w", in.name, err)
		}
	}
	return nil
}

func (list inboxLogs) close() (err error) {
	list.setRejectMessages(true)
	for _, in := range list {
		in.detach()
		err = errors.Join(err, in.Close())
	}
	return err
}
