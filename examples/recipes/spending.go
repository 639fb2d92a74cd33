package recipes

import (
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// Spending has each payment, and what its customer has spent in the hour before it, itself included. Payments up
// to ten minutes late correct the later ones.
func Spending(payments model.PCollection[model.KV[string, int]]) model.PCollection[model.KV[string, transforms.Pair[int, int]]] {
	return transforms.CombineOver(payments, transforms.Preceding{Time: time.Hour, Lateness: 10 * time.Minute}, transforms.Sum)
}

// Today has each sale, and the total of its shop since six in the morning, by the clock of that zone.
func Today(sales model.PCollection[model.KV[string, int]], zone *time.Location) model.PCollection[model.KV[string, transforms.Pair[int, int]]] {
	days := windowing.Days{Zone: zone, Offset: 6 * time.Hour}
	return transforms.CombineOver(sales, transforms.Preceding{Window: days}, transforms.Sum)
}
