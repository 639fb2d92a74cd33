package examples_test

import (
	"testing"

	"github.com/millrace/millrace/examples/recipes"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func TestRevenue(t *testing.T) {
	var p model.Pipeline
	purchase := func(id string, cents int, placed model.Timestamp) model.KV[string, *recipes.Purchase] {
		return model.KVOf(id, &recipes.Purchase{Category: "food", Cents: cents, PlacedAt: placed.Time()})
	}
	purchases := streamtest.NewStream[model.KV[string, *recipes.Purchase]](&p).
		Add(at(minute), purchase("a", 500, at(minute))).
		Add(at(4*minute), purchase("b", 300, at(4*minute))).
		Add(at(6*minute), purchase("c", 900, at(6*minute)), purchase("d", 50, at(6*minute))).
		Watermark(at(1000*hour)).
		Add(at(1000*hour), purchase("a", 100, at(minute)), model.KVOf("c", (*recipes.Purchase)(nil))).
		End()
	collect(t, recipes.Revenue(transforms.UpsertTable(purchases, 0))).WantFinal(t, model.GlobalWindow,
		model.KVOf(recipes.Bucket{Category: "food", Start: at(0)}, 400),
		model.KVOf(recipes.Bucket{Category: "food", Start: at(5 * minute)}, 50))
}
