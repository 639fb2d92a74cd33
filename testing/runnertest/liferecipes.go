package runnertest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/examples/recipes"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A recipe adapts the function of that name in package recipes to the inputs of a life. Lookup is from the manual's page
// on side inputs.
type recipe struct {
	name    string
	isQuick bool
	subject subject
}

var allRecipes = []recipe{
	{"Lookup", false, func(sales, prices rows) []rows {
		priced := multiplyBy(sales, transforms.Table(prices))
		return []rows{priced, sumIn(windowing.Fixed{Size: time.Hour}, priced)}
	}},
	{"Fraud", true, func(payments, updates rows) []rows {
		// A check that passes has no result, and may be outstanding at a stop. Limits only rise, so it passes afterwards too.
		rules := transforms.Map(updates, func(r row) row {
			if r.Key == "k0" {
				return model.KVOf(recipes.MaxHourly, 700+100*r.Value)
			}
			return model.KVOf(recipes.MaxPayment, 100+400*r.Value)
		})
		reported, declined := recipes.Fraud(payments, rules)
		return []rows{reported, declined}
	}},
	{"Balances", false, func(events, _ rows) []rows { return asText(transforms.EachPane(recipes.Balances(events))) }},
	{"BreakIns", false, func(events, _ rows) []rows {
		logins := transforms.Map(events, func(r row) recipes.Login { return recipes.Login{User: r.Key, OK: r.Value > 600} })
		return asText(recipes.BreakIns(logins))
	}},
	{"Daily", false, func(events, _ rows) []rows {
		return asText(transforms.EachPane(recipes.Daily(transforms.Values(events), time.UTC)))
	}},
	{"LeaderBoard", false, func(events, _ rows) []rows {
		teams, _ := recipes.LeaderBoard(transforms.Map(events, func(r row) recipes.Score {
			return recipes.Score{User: r.Key, Team: r.Key, Points: r.Value}
		}))

		// The early panes and the totals of users depend on processing time.
		onTime := transforms.MapElement(teams, func(e model.Element[row]) row {
			if e.Pane.Timing != model.OnTime {
				return row{}
			}
			return e.Value
		})
		return asText(transforms.Filter(transforms.EachPane(onTime), func(r row) bool { return r != row{} }))
	}},
	{"LongRides", false, func(events, _ rows) []rows { return asText(recipes.LongRides(rideEvents(events))) }},
	{"PerMinute", false, func(events, _ rows) []rows {
		durations := transforms.Map(events, func(r row) model.KV[string, time.Duration] { return model.KVOf(r.Key, time.Duration(r.Value)) })
		return asText(recipes.PerMinute(durations))
	}},
	{"Revenue", true, func(events, _ rows) []rows {
		return asText(recipes.Revenue(transforms.Map(transforms.Table(events), func(r row) model.KV[string, recipes.Purchase] {
			return model.KVOf(r.Key, recipes.Purchase{Category: "tea", Cents: r.Value, PlacedAt: second(r.Value).Time()})
		})))
	}},
	{"RidesAndFares", false, func(events, updates rows) []rows {
		fares := transforms.Map(updates, func(r row) recipes.Fare { return recipes.Fare{Ride: r.Key, Cents: r.Value} })
		paid, unpaid, stray := recipes.RidesAndFares(rideEvents(events), fares)
		return slices.Concat(asText(paid), asText(unpaid), asText(stray))
	}},
	{"Spending", false, func(events, _ rows) []rows { return asText(recipes.Spending(events)) }},
	{"Today", false, func(events, _ rows) []rows { return asText(recipes.Today(events, time.UTC)) }},
	{"TopTen", false, func(events, _ rows) []rows { return asText(recipes.TopTen(transforms.Keys(events))) }},
	{"Turnover", false, func(events, updates rows) []rows {
		sales := transforms.Map(events, func(r row) recipes.Sale { return recipes.Sale{Product: r.Key, Pieces: r.Value} })
		prices := transforms.Map(updates, func(r row) recipes.Price { return recipes.Price{Product: r.Key, Cents: r.Value} })
		return asText(recipes.Turnover(sales, prices))
	}},
	{"Unpaid", false, func(events, updates rows) []rows {
		orders := transforms.Map(events, func(r row) recipes.Order { return recipes.Order{ID: r.Key, Cents: r.Value} })
		return asText(recipes.Unpaid(orders, transforms.Keys(updates)))
	}},
	{"Visits", false, func(events, _ rows) []rows { return asText(recipes.Visits(clicks(events))) }},
	{"VisitsUntilLogOut", false, func(events, _ rows) []rows { return asText(recipes.VisitsUntilLogOut(clicks(events))) }},
}

func clicks(events rows) model.PCollection[recipes.Click] {
	return transforms.Map(events, func(r row) recipes.Click {
		if r.Value > 700 {
			return recipes.Click{User: r.Key, Page: recipes.LogOut}
		}
		return recipes.Click{User: r.Key, Page: "/"}
	})
}

func rideEvents(events rows) model.PCollection[recipes.RideEvent] {
	return transforms.Map(events, func(r row) recipes.RideEvent {
		return recipes.RideEvent{Ride: r.Key, Driver: fmt.Sprint(r.Value), IsEnd: r.Value > 600}
	})
}

// asText returns one collection, whose keys show the values and windows of c.
func asText[T any](c model.PCollection[T]) []rows {
	return []rows{transforms.MapElement(c, func(e model.Element[T]) row {
		return model.KVOf(strings.ReplaceAll(fmt.Sprintf("%v@%v", e.Value, e.Window), " ", "_"), 1)
	})}
}
