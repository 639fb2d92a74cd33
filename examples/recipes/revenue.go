package recipes

import (
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A Purchase is a row of a table. A refund lowers its Cents, or deletes it.
type Purchase struct {
	Category string
	Cents    int
	PlacedAt time.Time
}

// A Bucket is five minutes of a category.
type Bucket struct {
	Category string
	Start    model.Timestamp // a key cannot contain a time.Time
}

// Revenue returns a table of the revenue per category and five minutes. A refund corrects its bucket, however old the
// purchase is.
func Revenue(purchases model.PCollection[model.KV[string, Purchase]]) model.PCollection[model.KV[Bucket, int]] {
	amounts := transforms.Map(purchases, func(s model.KV[string, Purchase]) model.KV[Bucket, int] {
		start := model.TimestampOf(s.Value.PlacedAt.Truncate(5 * time.Minute))
		return model.KVOf(Bucket{s.Value.Category, start}, s.Value.Cents)
	})
	return transforms.CombinePerKey(amounts, transforms.Sum)
}
