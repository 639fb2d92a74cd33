package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/fit"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/journal"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/savepoints"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// This file restores, saves and drains an app.

// An errand is what a member must do alone. It joins under a protocol that no other member has, so it gets all key groups or none,
// and its steps are fenced as those of any member.
type errand struct {
	does string
	// first says that it comes before any key group is opened, and still that no time passes and no source is read.
	first, still bool
	run          func(*session) error // nil if the key groups end by themselves
	// needless, if set, reports whether another member has got ahead of it.
	needless func() bool
}

func (j *job) errand() *errand {
	switch {
	case j.SaveTo != "":
		return &errand{does: "saves the app", still: true, run: (*session).save}
	case j.Drain:
		return &errand{does: "drains the app"}
	}
	return nil
}

// checkErrand says why the errand cannot be done.
func (a *app) checkErrand(ctx context.Context) error {
	if a.SaveTo == "" && !a.Drain {
		return nil
	}
	switch all, err := a.readPlans(ctx); {
	case err != nil:
		return a.explain(err)
	case all == nil:
		return fmt.Errorf("%s has not run on this cluster, so there is nothing to save or to drain; check -app and -brokers", a.App)
	case a.SaveTo != "":
		return savepoints.CanWrite(a.SaveTo, a.KeyGroups)
	}
	return nil
}

// runErrand does the errand in the background, and then ends the session.
func (s *session) runErrand() {
	if s.errand == nil || s.errand.run == nil {
		return
	}
	s.background(func() error {
		err := s.errand.run(s)
		if err == nil && s.ctx.Err() == nil {
			s.ended.send()
		}
		return err
	})
}

// save waits until all that was on its way has arrived and is committed. Then the key groups have one consistent state.
func (s *session) save() error {
	if _, ok := s.quiet(); !ok {
		return nil
	}
	err := savepoints.Write(s.SaveTo, s.job.pipeline, time.Now(), func(to keygroup.Future) (err error) {
		for _, u := range s.owned() {
			if !u.visit(s.ctx, func() { err = engine.Guarded(func() error { return u.group.Export(to) }) }) {
				return errLost
			}
			if err != nil {
				return err
			}
		}
		return context.Cause(s.ctx) // while that is nil, no key group has left
	})
	if err != nil {
		return keygroup.Permanent(fmt.Errorf("saving %s to %s: %w", s.App, s.SaveTo, err))
	}
	s.Logger.Info("the app is saved", "to", s.SaveTo, "to do", "go on from there with -state-dir, or with -restore; if the app goes on, too, results come twice")
	return nil
}

// origin returns the checkpoint that the app must still begin with, or nil.
func (a *app) origin(ctx context.Context, p *model.Pipeline) (*savepoints.Found, error) {
	if a.Restore == "" {
		return nil, nil
	}
	all, err := a.readPlans(ctx)
	if err != nil {
		return nil, a.explain(err)
	}
	from, err := savepoints.Find(ctx, a.Restore, p, fit.Options{AllowChangedIO: a.AllowChangedIO}, a.Logger)
	if err != nil {
		return nil, fmt.Errorf("restoring %s: %w", a.Restore, err)
	} else if all == nil {
		return from, nil
	}
	return nil, errors.Join(a.checkOrigin(all, from), from.Close())
}

// checkOrigin returns an error unless the app has begun with that checkpoint.
func (a *app) checkOrigin(all []*versions.Version, from *savepoints.Found) error {
	if len(all) > 0 && all[0].From == from.Name() {
		return nil
	}
	return keygroup.Permanent(fmt.Errorf("restoring %s: %s has state already, and has not begun with %s; leave -restore out to go on with that state, or %s", a.Restore, a.App, from.Name(), a.anew()))
}

// restore writes the first snapshots of a new app, if the runner names a checkpoint.
func (j *job) restore(ctx context.Context, a *app) error {
	from, err := a.origin(ctx, j.pipeline)
	if from == nil {
		return err
	}
	defer from.Close()
	if err := errors.Join(from.Diff.Err(a.AllowDropped), from.Check(a.KeyGroups)); err != nil {
		return fmt.Errorf("restoring %s: %w", a.Restore, err)
	}
	if err := j.sessions(ctx, a, 0, &errand{
		does: "restores the app", first: true, run: func(s *session) error { return s.bringIn(from) },
		needless: func() bool { all, _ := a.readPlans(ctx); return all != nil },
	}); err != nil {
		return err
	}
	all, err := a.readPlans(ctx)
	if err != nil {
		return a.explain(err)
	}
	return a.checkOrigin(all, from) // another member may have been first
}

// bringIn writes the version last. Until that is there, no member takes the logs for the app's.
func (s *session) bringIn(from *savepoints.Found) error {
	if all, err := s.readPlans(s.ctx); err != nil || all != nil {
		return err
	}
	first, _, err := versions.Next(s.blocks, nil, false)
	if err != nil {
		return keygroup.Permanent(err)
	}
	first.Topics, first.From = s.id, from.Name()
	s.funeral.send()
	err = from.Import(s.ctx, s.blocks, s.LocalDir, func(group int, of *keygroup.Snapshot) error {
		for part := range slices.Chunk(journal.Snapshot(of.Step, of.Values), snapshotRecords) {
			var records []*kgo.Record
			for _, r := range part {
				records = append(records, &kgo.Record{Topic: s.stateTopic(), Partition: int32(group), Key: r.Key, Value: r.Value})
			}
			if err := s.commitRecords(records...); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil { // one of a transaction has ended the session already
		return keygroup.Permanent(fmt.Errorf("restoring %s: %w", s.Restore, err))
	}
	if err = s.commitRecords(&kgo.Record{Topic: s.plansTopic(), Value: first.Encode()}); err == nil {
		s.Logger.Info("the app begins with a checkpoint", "from", s.Restore, "which", first.From)
	}
	return err
}

// commitRecords commits a transaction that has no parts.
func (s *session) commitRecords(records ...*kgo.Record) error {
	s.transaction.Lock()
	defer s.transaction.Unlock()
	t := s.newTransaction()
	t.others, t.offsets[0] = records, 0 // rule 2
	return t.run()
}
