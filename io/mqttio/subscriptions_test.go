package mqttio

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/model/source"
)

func TestStoredPositionsListTheirSubscriptions(t *testing.T) {
	const inbox = `inbox 1 "a state directory" 0 25 0`
	o := Options{ClientID: "job", Topics: []string{"sensors/#", "alarms"}}
	o.Broker.URL = "tcp://broker:1883"
	for stored, missing := range map[string][]string{
		inbox:                          {"sensors/#", "alarms"},
		inbox + " mqtt-subscriptions=": {"sensors/#", "alarms"},
		inbox + " mqtt-subscriptions=280f9fb0a2e3ae96":                  {"alarms"},
		inbox + " mqtt-subscriptions=280f9fb0a2e3ae96,383ae84126581893": {},
	} {
		split, subscribed := cutSubscriptions(source.Split{Position: []byte(stored)})
		var s subscriber
		s.subscribed.Store(&subscribed)
		if got := s.missingFilters(o); string(split.Position) != inbox || !slices.Equal(got, missing) {
			t.Errorf("%s: the inbox is at %s, and %q are missing; want %q", stored, split.Position, got, missing)
		}
	}
}
