package distributed

import (
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func TestANewRevisionIsRefused(t *testing.T) {
	revised := func(in rows) rows {
		return transforms.CombinePerKey(scale(transforms.Table(in), 1), transforms.Sum, model.Name("Revenue"), model.Revision("2"))
	}
	d := newDeployedJob(t)
	d.want(story{version: "1"}, revenue(1), 0, 0)
	wantError(t, d.deploy(story{version: "2"}, revised), "Revenue: its revision has changed")
	d.wantRow("all: 5")

	// The flag is needed only once.
	d.want(story{version: "2", allowPartial: []string{"Revenue"}}, revised, 0, 0)
	d.want(story{version: "3"}, revised, 0, 0)
	d.wantRow("all: 8")
}
