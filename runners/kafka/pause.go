package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/kafkautil"
)

// This file takes a savepoint of a running application. The workers commit and leave the consumer group, so that the
// savepoint worker (a worker with SaveTo) can join. The consumer group then rejects the other workers until the
// savepoint worker has left or died. They can therefore resume simply by trying to rejoin.

const (
	// pauseTimeout is how long a paused worker waits for the process that takes the savepoint to join the consumer group.
	// It exceeds the longest key group handover.
	pauseTimeout = 3 * handoverTimeout
	// pausePollInterval is how often the consumer group is described while workers are paused.
	pausePollInterval = 100 * time.Millisecond
)

// A savepointWorkerAnnouncement reports that a savepoint worker has passed its checks, and is about to join.
type savepointWorkerAnnouncement struct {
	To string `json:"to"`
	// Protocol is the consumer group protocol of workers with the savepoint worker's pipeline.
	Protocol string `json:"protocol"`
}

// SaveWhileRunning takes a savepoint without stopping the application's workers. They pause until it is written.
//
// The save function must run a worker of the application with SaveTo set to dir, in this process or another, and must
// stop that worker when the function's context is done. The other workers pause only if all of them respond, the
// savepoint worker has started, and it has the same pipeline as they do.
//
// If the savepoint worker dies, the others resume after its session timeout, or after 30 s if it had not yet joined
// the consumer group.
func (r Runner) SaveWhileRunning(ctx context.Context, dir string, save func(context.Context) error) error {
	a, err := openExistingApplication(ctx, r)
	if err != nil {
		return err
	}
	defer a.close()
	c, err := a.openControlClient(ctx)
	if err != nil {
		return err
	}
	defer c.close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	paused := make(chan error, 1)
	go func() {
		err := c.pauseWorkersForSavepoint(ctx, dir)
		if ctx.Err() != nil { // the savepoint worker's result explains the cancellation
			err = nil
		} else if err != nil {
			cancel()
		}
		paused <- err
	}()
	saved := save(ctx)
	if cancel(); saved == nil {
		<-paused
		return nil
	}
	if err := <-paused; err != nil {
		return fmt.Errorf("no savepoint was taken: %w", err)
	}
	return saved
}

// pauseWorkersForSavepoint pauses the workers once the savepoint worker for dir has started. It runs until ctx is done,
// or the savepoint worker cannot succeed.
func (c *controlClient) pauseWorkersForSavepoint(ctx context.Context, dir string) error {
	var saver savepointWorkerAnnouncement
	if err := c.receive(ctx, func(k queryRecordKey, value []byte) bool {
		return k.Op == opAnnounceSavepointWorker && json.Unmarshal(value, &saver) == nil && saver.To == dir
	}); err != nil {
		return err
	}
	plansEnd, err := c.app.versionsTopicEndOffset(ctx)
	if err != nil {
		return c.app.addRemedyToError(err)
	}
	var waitStart time.Time // when the first pause was requested, or when the savepoint worker was last seen
	for joined := false; ctx.Err() == nil; {
		group, err := c.app.describeGroup(ctx)
		if err != nil {
			return err
		}
		if end, _ := c.app.versionsTopicEndOffset(ctx); waitStart.IsZero() {
			plansEnd = max(plansEnd, end)
		} else if end > plansEnd { // a fast savepoint worker may join and leave between two polls
			joined = true
		}
		switch {
		case c.app.isInMaintenance(group):
			joined, waitStart = true, time.Now()
		case !waitStart.IsZero() && time.Since(waitStart) > pauseTimeout:
			return fmt.Errorf("the program that takes the savepoint could not join the consumer group within %v, so the workers keep running; check the logs of the program and the workers", pauseTimeout)
		case joined || len(group.Members) == 0 || group.Protocol == "" && waitStart.IsZero(): // brokers omit the protocol during a rebalance
		case group.Protocol != "" && group.Protocol != saver.Protocol:
			return errors.New("the program's pipeline differs from that of the running workers; use the same program and flags, and the same release of Millrace")
		default:
			if waitStart.IsZero() {
				if err := c.checkAllWorkersRespond(ctx, memberNames(group)); err != nil {
					return err
				}
				waitStart = time.Now()
			}
			if err := c.send(ctx, opPause, memberNames(group)); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(pausePollInterval):
		}
	}
	return nil
}

// checkAllWorkersRespond checks that all workers respond before they are paused, because a worker that does not pause would take
// over all key groups.
func (c *controlClient) checkAllWorkersRespond(ctx context.Context, workers []string) error {
	responses, err := c.collectWorkerResponses(ctx, opReport, workers)
	for _, name := range workers {
		if _, ok := responses[name]; !ok && err == nil {
			err = fmt.Errorf("worker %s: %s; try again, or stop all workers first", name, c.app.noResponseAdvice())
		}
	}
	return err
}

func memberNames(group kadm.DescribedGroup) (names []string) {
	for _, m := range group.Members {
		names = append(names, m.ClientID)
	}
	return names
}

// isInMaintenance reports whether a worker that runs a maintenance operation has joined the consumer group. Such a
// worker uses its own name as the group protocol.
func (a *application) isInMaintenance(group kadm.DescribedGroup) bool {
	return len(group.Members) > 0 && strings.HasPrefix(group.Protocol, a.namePrefix())
}

// announceSavepointWorker notifies a waiting call of SaveWhileRunning, through the queries topic, that the savepoint
// worker has started. The savepoint worker can run without that topic, so a failure is only logged.
func (a *application) announceSavepointWorker(ctx context.Context) error {
	all, _, err := a.checkVersionCompatible(ctx)
	if err != nil {
		return a.addRemedyToError(err)
	}
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	exists, err := a.hasQueryTopic(ctx)
	if exists {
		value, _ := json.Marshal(savepointWorkerAnnouncement{a.SaveTo, newPipelineVersion(all).protocol()}) // cannot fail
		err = a.client.ProduceSync(ctx, a.queryRecord(queryRecordKey{Op: opAnnounceSavepointWorker}, value)).FirstErr()
	}
	if err != nil {
		a.Logger.Warn("running workers cannot be paused for the savepoint", "error", a.addRemedyToError(err), "to do", "stop them")
	}
	return nil
}

// A pausedForSavepointError ends the session of a worker that leaves the consumer group so that a savepoint can be taken.
type pausedForSavepointError struct {
	versionsTopicEnd int64 // end offset of the plans topic before the worker left
}

func (pausedForSavepointError) Error() string { return "the worker is paused for a savepoint" }

// pause commits the key groups' pending work and output, and ends the session.
func (s *session) pause() {
	end, err := s.versionsTopicEndOffset(s.ctx)
	if err != nil { // the request is repeated
		return
	}
	s.mu.Lock()
	alreadyClosing := s.closing
	s.closing = true
	s.mu.Unlock()
	if !alreadyClosing {
		s.releaseKeyGroups(s.ownedGroupWorkers(), true)
		s.cancel(pausedForSavepointError{end})
	}
}

func (a *application) versionsTopicEndOffset(ctx context.Context) (int64, error) {
	spans, err := a.listOffsetRanges(ctx, a.plansTopic(), []int32{0})
	return spans[0].end, err
}

// awaitSavepointWorker keeps a paused worker out of the group until the savepoint worker has joined or finished, the
// worker is stopped, or pauseTimeout has passed.
func (j *job) awaitSavepointWorker(ctx context.Context, a *application, paused pausedForSavepointError) {
	j.setJoinBlockedReason("it is paused for a savepoint", "nothing; it resumes by itself")
	ctx, cancel := context.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return
		case <-j.stopping:
			return
		case <-time.After(pausePollInterval):
		}
		group, _ := a.describeGroup(ctx) // errors are ignored, because the timeout ends the wait
		if end, _ := a.versionsTopicEndOffset(ctx); a.isInMaintenance(group) || end > paused.versionsTopicEnd {
			return
		}
	}
}
