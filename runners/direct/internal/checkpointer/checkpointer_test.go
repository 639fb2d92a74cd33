package checkpointer

import (
	"errors"
	"io"
	"testing"

	"github.com/millrace/millrace/runners"
)

func TestAStopIsCleanUnlessItIsJoinedWithAFailure(t *testing.T) {
	stop := errors.Join(errors.Join(runners.ErrStopped, nil), runners.ErrStopped)
	if got := UnjoinStop(stop); got != runners.ErrStopped {
		t.Errorf("got %#v, want ErrStopped", got)
	}
	if got := UnjoinStop(errors.Join(stop, io.EOF)); !errors.Is(got, io.EOF) {
		t.Errorf("got %v, which lacks the failure", got)
	}
}
