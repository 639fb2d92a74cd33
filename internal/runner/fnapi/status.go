package fnapi

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
)

// serveStatus responds to worker status requests, if the runner offers this optional service.
func (w *worker) serveStatus() {
	if w.opts.Status == "" {
		return
	}
	conn, err := w.connWithLock(w.opts.Status)
	if err != nil {
		w.logs.logLocally(slog.LevelWarn, "cannot connect to the runner's worker status service", slog.Any("error", err))
		return
	}
	w.goroutines.Go(func() {
		stream, err := fnpb.NewBeamFnWorkerStatusClient(conn).WorkerStatus(w.ctx)
		for err == nil {
			var r *fnpb.WorkerStatusRequest
			if r, err = stream.Recv(); err == nil {
				err = stream.Send(&fnpb.WorkerStatusResponse{Id: r.GetId(), StatusInfo: w.status()})
			}
		}
	})
}

func (w *worker) status() string {
	w.mu.Lock()
	var lines []string
	for id, b := range w.bundles {
		lines = append(lines, fmt.Sprintf("bundle %s of stage %s: %d elements taken", id, b.desc.Proto.GetId(), b.readPos.elementsRead()))
	}
	finalizers := len(w.finalizers)
	w.mu.Unlock()
	slices.Sort(lines)
	w.input.mu.Lock()
	bufferedBytes, inboxCount := w.input.bufferedBytes, len(w.input.inboxes)
	w.input.mu.Unlock()
	return fmt.Sprintf("worker %s\n%s\ninput waiting: %d bytes of %d bundles\nto be finalized: %d bundles\n",
		w.opts.ID, strings.Join(lines, "\n"), bufferedBytes, inboxCount, finalizers)
}
