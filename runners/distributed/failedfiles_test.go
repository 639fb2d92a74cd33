package distributed

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/testutil/archivejob"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
)

func TestFailedFilesAreCollectedOnce(t *testing.T) {
	for seed := range thorough.Size(4, 16) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			uploads := archivejob.NewUploads(t)
			var p model.Pipeline
			uploads.Build(&p)
			if _, err := (story{}).byLuck(t, &p, uint64(seed), nil); err != nil {
				t.Fatal(err)
			}
			uploads.Check(t)
		})
	}
}
