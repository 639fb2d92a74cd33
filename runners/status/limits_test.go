package status

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/millrace/millrace/runners"
)

func TestIdleConnectionsMakeWayForProbes(t *testing.T) {
	r := newServerWithJob(t, Access{})
	viewer := r.open("events")
	var first net.Conn
	for i := range 1100 {
		c, err := net.Dial("tcp", r.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if i == 0 {
			first = c
		}
	}
	r.want("healthz", 200, "ok")
	first.SetReadDeadline(time.Now().Add(2 * time.Second))
	if _, err := first.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the oldest idle connection is still open")
	}
	r.handler.Close()
	if _, err := io.ReadAll(viewer.Body); err != nil {
		t.Errorf("the event stream was cut: %v", err)
	}
}

func TestTooManyViewersAreRejectedAndOtherRoutesStillWork(t *testing.T) {
	r := newServerWithJob(t, Access{})
	for range 250 {
		r.want("events", 200, "")
	}
	r.want("events", 503, "limit of 250")
	r.want("healthz", 200, "ok")
	r.want("metrics", 200, "millrace_")
	r.want("report", 200, "state")
}

func TestAViewerGetsNoStaleReport(t *testing.T) {
	r := newServerWithJob(t, Access{})
	r.tick(runners.Report{State: runners.Running})
	r.elapsed.Add(int64(81 * time.Second))
	viewer := r.open("events")
	r.handler.Close()
	if events, _ := io.ReadAll(viewer.Body); len(events) > 0 {
		t.Errorf("a report that is 81 s old was sent: %.80s", events)
	}
}
