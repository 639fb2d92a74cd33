package checkpointer

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/internal/state/msglog/locallog"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/warncode"
)

// inboxLogs holds the message logs of a job's inbox sources. The logs and their listeners outlive a failed attempt, so
// that senders do not notice a restart.
type inboxLogs struct {
	logs     []attachedInboxLog
	receives bool        // the sources were attached to receive messages
	isOpen   atomic.Bool // the logs accept messages
}

// IsInboxOpen reports whether the job has an inbox that accepts messages. It is safe for concurrent use.
func (h *JobState) IsInboxOpen() bool { return h.inboxes.isOpen.Load() }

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
	if store != nil && len(o.inboxes.logs) == len(nodes) && o.inboxes.receives == receive {
		return o.inboxes.rewind(store)
	}

	// An earlier attempt may have opened only some logs, or begun a drain.
	if err := o.inboxes.close(); err != nil {
		return err
	}
	o.inboxes.receives = receive
	for _, n := range nodes {
		if err := o.openInbox(msglog.SourceOf(n), store, receive); err != nil {
			return fmt.Errorf("%v: %s: opening the inbox: %w", n.Site, n.Name, err)
		}
	}
	o.inboxes.setRejectMessages(false)
	return nil
}

// rewind prepares the open logs for an attempt that resumes from the checkpoint in store.
func (list *inboxLogs) rewind(store *checkpoint.Store) error {
	for _, in := range list.logs {
		if err := in.Rewind(store, in.name); err != nil {
			return fmt.Errorf("inbox %s: %w", in.name, err)
		}
	}
	list.setRejectMessages(false)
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
		warncode.InboxRestored.Report(ctxlog.WithLogger(o.Caller, o.Log), in.name).Warn("the inbox was restored from the checkpoint, and lacks any messages that were acknowledged after it", "inbox", in.name,
			"to do", "nothing if the job stopped with this checkpoint; otherwise have the senders repeat their messages since then")
	}
	ctx, cancel := context.WithCancel(ctxlog.WithLogger(o.Caller, o.Log))
	detach, err := src.Attach(ctx, in.Log, receive)
	if err != nil {
		cancel()
		return errors.Join(err, in.Close())
	}
	in.detach = func() {
		cancel()
		detach()
	}
	o.inboxes.logs = append(o.inboxes.logs, in)
	return nil
}

func (list *inboxLogs) beginCheckpoint() {
	for _, in := range list.logs {
		in.BeginCheckpoint()
	}
}

// setRejectMessages makes the inbox sources reject or accept new messages. Inboxes start rejecting messages before a
// job's last checkpoint, so that the checkpoint contains every acknowledged message.
func (list *inboxLogs) setRejectMessages(reject bool) {
	list.isOpen.Store(!reject && list.receives && len(list.logs) > 0)
	for _, in := range list.logs {
		in.SetRejectAppends(reject)
	}
}

func (list *inboxLogs) snapshot(store *checkpoint.Store) error {
	for _, in := range list.logs {
		if err := in.Snapshot(store, in.name); err != nil {
			return fmt.Errorf("inbox %s: %w", in.name, err)
		}
	}
	return nil
}

func (list *inboxLogs) close() (err error) {
	list.setRejectMessages(true)
	for _, in := range list.logs {
		in.detach()
		err = errors.Join(err, in.Close())
	}
	list.logs = nil
	return err
}
