package upgrades

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// renewals writes the hour, in UTC, at which a contract that starts on 15 January at 11:00 UTC is renewed six months later.
// In a zone with summer time, that is 10:00.
func renewals(w *world, zoneName string, restoresZone bool) func(*model.Pipeline) {
	zone, err := time.LoadLocation(zoneName)
	if err != nil {
		w.t.Fatal(err)
	}
	start := time.Date(2024, 1, 15, 11, 0, 0, 0, time.UTC).In(zone)
	return func(p *model.Pipeline) {
		starts := transforms.Table(transforms.Map(w.stream(p, "contracts"), func(r row) model.KV[int64, time.Time] { return model.KVOf(r.Key, start) }))
		hours := transforms.Map(starts, func(r model.KV[int64, time.Time]) row {
			if restoresZone {
				r.Value = r.Value.In(zone)
			}
			return model.KVOf(r.Key, int64(r.Value.AddDate(0, 6, 0).UTC().Hour()))
		}, transforms.KeepsKeys())
		w.upsert(hours, "hours", model.Name("hours"))
		w.upsert(total(hours, "total"), "totals")
	}
}

func TestARestartDoesNotShiftTimesThatLostTheirZone(t *testing.T) {
	for _, zone := range []string{"Europe/Berlin", "Europe/London"} {
		w := newWorld(t)
		w.add("contracts", 1, 0)
		w.mustRun(renewals(w, zone, false))
		for range 2 {
			w.wantUnverified(renewals(w, zone, false), "hours", "call Time.In")
			w.db("hours").want(1, 10)
		}
		w.redeploy()
		w.wantVerified(renewals(w, zone, true))
		w.db("hours").want(1, 10)
	}
}

// forgetZones makes the latest checkpoint look like one of a release that has digests, but does not record zones.
func (w *world) forgetZones() {
	w.editManifest(func(m *checkpoint.Manifest) {
		for i := range m.Transforms {
			m.Transforms[i].ZonedTimes = false
			m.Transforms[i].ZonesChecked = false
		}
	})
}

func TestTimesInAnOlderCheckpointAreNotShiftedSilently(t *testing.T) {
	for _, zone := range []string{"Europe/Berlin", "Europe/London"} {
		w := newWorld(t)
		w.add("contracts", 1, 0)
		w.mustRun(renewals(w, zone, false))
		w.forgetZones()
		w.redeploy()
		w.wantUnverified(renewals(w, zone, false), "hours", "call Time.In")

		w.redeploy()
		w.mustRun(renewals(w, zone, true))
		w.db("hours").want(1, 10)
		w.db("totals").want(0, 10)
	}
}

func TestTimesInUTCCauseNoWarningAfterUpgradingMillrace(t *testing.T) {
	w := newWorld(t)
	w.add("contracts", 1, 0)
	w.mustRun(renewals(w, "UTC", false))
	w.forgetZones()
	w.redeploy()
	w.wantVerified(renewals(w, "UTC", false))
	w.db("hours").want(1, 11)
}

func TestAPrecautionaryRebuildDoesNotShiftTimes(t *testing.T) {
	w := newWorld(t)
	w.add("contracts", 1, 0)
	w.mustRun(renewals(w, "Europe/Berlin", false))
	w.forgetDigests()
	w.redeploy()
	w.wantUnverified(renewals(w, "Europe/Berlin", false), "total", "left as it is")
	w.db("hours").want(1, 10)
	w.db("totals").want(0, 10)
}

// The sample in testdata/zones has the keys zonedTimes and zonesChecked.
func TestStoredZoneRecordsStayValid(t *testing.T) {
	w := newWorld(t)
	w.add("contracts", 1, 0)
	w.restoreSample("zones", renewals(w, "Europe/London", false))
	w.redeploy()
	w.wantUnverified(renewals(w, "Europe/London", false), "hours", "keep their offset but not their zone")
}
