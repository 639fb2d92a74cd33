package pgtable

import (
	"context"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
)

// describeForScripts lets a test supply the rows of the table that c derives from.
func describeForScripts(t *script.Table, c *model.Collection) {
	if c == nil {
		return
	}
	ofTexts := sourceOf(c).(scripted.InputSource).ScriptedInputs()[0]

	in := service.ScriptedInput(t)
	in.IsTable = true
	in.FollowsClock = true
	in.Convert = func(ctx context.Context, object any, deletes bool) (any, error) {
		texts, err := service.ScriptedTexts(t, object)
		if err != nil {
			return nil, err
		}
		return ofTexts.Convert(ctx, &texts, deletes)
	}
	scripted.DescribeInput(c, in)
}
