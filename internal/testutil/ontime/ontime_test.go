package ontime

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A remoteLog returns no events while it is unreachable.
type remoteLog struct {
	memoryLog
	isUnreachable atomic.Bool
	// isAtEnd is the answer of CaughtUp after an empty read.
	isAtEnd func(isUnreachable bool) bool
}

func (l *remoteLog) Open(ctx context.Context, s source.Split) (source.Reader[int64], error) {
	r, err := l.memoryLog.Open(ctx, s)
	return &remoteReader{Reader: r, log: l}, err
}

type remoteReader struct {
	source.Reader[int64]
	log       *remoteLog
	hasFailed bool
}

func (r *remoteReader) Read(ctx context.Context, limit int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	r.hasFailed = r.log.isUnreachable.Load()
	if r.hasFailed {
		return source.Status{ResumeAfter: 10 * time.Millisecond}, nil
	}
	return r.Reader.Read(ctx, limit, emit)
}

func (r *remoteReader) CaughtUp() (time.Duration, bool) { return 0, r.log.isAtEnd(r.hasFailed) }

func runWithReader(t *testing.T, seed uint64, isAtEnd func(isUnreachable bool) bool) (err error) {
	InFakeTime(t, func(t *testing.T) {
		log := &remoteLog{isAtEnd: isAtEnd}
		err = newScenario(t, seed, Backend{
			Read:   Reading(func() source.Source[int64] { return log }, func(second int64) int64 { return second }),
			Append: func(_ int, second int64) { log.add(second) },
			Obstacles: []Obstacle{{Name: "an outage", Begin: func() func() {
				log.isUnreachable.Store(true)
				return func() { log.isUnreachable.Store(false) }
			}}},
		}).run()
	})
	return err
}

func TestAnHonestReaderPasses(t *testing.T) {
	ForEachSeed(t, func(t *testing.T, seed uint64) {
		if err := runWithReader(t, seed, func(isUnreachable bool) bool { return !isUnreachable }); err != nil {
			t.Error(err)
		}
	})
}

func TestAReaderThatTakesAnOutageForItsEndFails(t *testing.T) {
	ForEachSeed(t, func(t *testing.T, seed uint64) {
		err := runWithReader(t, seed, func(bool) bool { return true })
		if !errors.Is(err, errWrongCount) || !strings.Contains(err.Error(), "after an outage") {
			t.Errorf("got the error %v", err)
		}
	})
}
