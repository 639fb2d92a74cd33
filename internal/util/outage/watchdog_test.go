package outage

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestAWatchdogCancelsACallOnlyIfTheServerIsSilent(t *testing.T) {
	fail := func(err error) func(context.Context) error {
		return func(context.Context) error { return err }
	}
	refused := &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	var probes atomic.Int32
	answerEveryThird := func(ctx context.Context) error {
		if probes.Add(1)%3 == 0 {
			return nil
		}
		return hang(ctx)
	}

	for name, c := range map[string]struct {
		probe       func(context.Context) error
		isCancelled bool
	}{
		"frozen":                      {hang, true},
		"refused":                     {fail(refused), true},
		"healthy":                     {fail(nil), false},
		"stale pooled connections":    {answerEveryThird, false},
		"out of connections":          {fail(errors.Join(refused, sqlError("53300"))), false},
		"MySQL is out of connections": {fail(errors.New("Error 1040: Too many connections")), false},
		"changed password":            {fail(sqlError("28P01")), false},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			err := Watchdog{Probe: c.probe}.Run(t.Context(), func(ctx context.Context) error {
				select {
				case <-ctx.Done():
					return ctx.Err()
				case <-time.After(time.Hour):
					return nil
				}
			})
			isOutageInTime := Is(err) && !errors.Is(err, context.Canceled) && time.Since(start) < time.Minute
			if c.isCancelled && !isOutageInTime || !c.isCancelled && err != nil {
				t.Errorf("%s: got %v after %v", name, err, time.Since(start))
			}
		})
	}
}

func TestASlowCallCompletesAlthoughTheProbesWaitBehindIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slowCall := func(ctx context.Context) error {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(10 * time.Minute):
				return nil
			}
		}
		for w := (Watchdog{Probe: hang}); w.Run(t.Context(), slowCall) != nil; w.Cancellations++ {
			if w.Cancellations == 5 {
				t.Fatal("the call is cancelled again and again")
			}
		}
	})
}

func TestAWatchdogReportsACallThatIgnoresItsCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var registry Registry
		thawed := make(chan struct{})
		w := Watchdog{Subject: "the database", Probe: func(context.Context) error {
			<-thawed
			return nil
		}}
		err := w.Run(WithRegistry(t.Context(), &registry), func(context.Context) error {
			time.Sleep(time.Hour)
			if list := registry.List(); len(list) != 1 || list[0].Subject != w.Subject {
				t.Errorf("during the call, the outages are %v", list)
			}
			close(thawed)
			return nil
		})
		if list := registry.List(); err != nil || len(list) != 0 {
			t.Errorf("got the error %v and the outages %v", err, list)
		}
	})
}

func TestAStoppedCallIsNotAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(35*time.Second, cancel) // during the last probe
		if err := (Watchdog{Probe: hang}).Run(ctx, hang); !errors.Is(err, context.Canceled) || Is(err) {
			t.Errorf("got %v", err)
		}
	})
}
