package wholejobs

import (
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

const collision = "two rows have the same key"

var needsItsOutage = streamtest.SkipChecks("rows share a key for longer than a running job permits, so the input is valid only with the script's outage")

// onEachKeyedSink runs a test with a function that returns a version of a job, given the sink's key and the query.
func onEachKeyedSink(t *testing.T, test func(t *testing.T, version func(key, query string) func(*model.Pipeline) error)) {
	for name, to := range map[string]string{"database": database, "kafka": topic} {
		t.Run(name, func(t *testing.T) {
			test(t, func(key, query string) func(*model.Pipeline) error {
				return sqlJob(t, `CREATE TABLE people (id int PRIMARY KEY, seat int)`+captured+
					`CREATE TABLE seats (seat int, id int, PRIMARY KEY (`+key+`))`+to+`INSERT INTO seats `+query)
			})
		})
	}
}

const (
	allSeats   = "SELECT seat, id FROM people"
	firstSeats = "SELECT DISTINCT ON (seat) seat, id FROM people ORDER BY seat, id"
)

func TestRowsExchangeKeysAcrossCheckpointsAndAStop(t *testing.T) {
	onEachKeyedSink(t, func(t *testing.T, version func(key, query string) func(*model.Pipeline) error) {
		streamtest.RunJob(t, version("seat", allSeats), func(job *streamtest.Job) {
			people := streamtest.ReplaceSource[string](job, "people")
			seats := streamtest.ReplaceSink[string](job, "seats")
			people.Add(`{"id": 1, "seat": 1}`, `{"id": 2, "seat": 2}`)
			people.Add(`{"id": 1, "seat": 2}`)
			job.Elapse(20 * time.Second)
			job.Elapse(20 * time.Second)
			job.Stop()

			job.Elapse(time.Hour)
			job.Restart()
			people.Add(`{"id": 2, "seat": 1}`)
			job.Elapse(time.Hour)
			seats.Want(t, `{"seat":1,"id":2}`, `{"seat":2,"id":1}`)
		}, needsItsOutage)
	})
}

func TestRowsThatKeepSharingAKeyFailTheJobUntilARemedyIsApplied(t *testing.T) {
	first, second := `{"seat":5,"id":1}`, `{"seat":5,"id":2}`
	for name, remedy := range map[string]struct {
		key, query, change string
		want               []string
	}{
		"a longer key": {key: "seat, id", query: allSeats, want: []string{first, second}},
		"DISTINCT ON":  {key: "seat", query: firstSeats, want: []string{first}},
		"a correction": {key: "seat", query: allSeats, change: `{"id": 2, "seat": 6}`, want: []string{first, `{"seat":6,"id":2}`}},
	} {
		t.Run(name, func(t *testing.T) {
			onEachKeyedSink(t, func(t *testing.T, version func(key, query string) func(*model.Pipeline) error) {
				streamtest.RunJob(t, version("seat", allSeats), func(job *streamtest.Job) {
					people := streamtest.ReplaceSource[string](job, "people")
					seats := streamtest.ReplaceSink[string](job, "seats")
					people.Add(`{"id": 1, "seat": 5}`, `{"id": 2, "seat": 5}`)
					job.Checkpoint()
					err := job.WantError(collision, func() { job.Elapse(2 * time.Minute) })
					for _, part := range []string{first, second, "PRIMARY KEY", "DISTINCT ON"} {
						if !strings.Contains(err.Error(), part) {
							t.Errorf("the error lacks %s: %v", part, err)
						}
					}

					job.WantError(collision, func() {
						job.Restart()
						job.Elapse(30 * time.Second)
					})

					job.Upgrade(version(remedy.key, remedy.query))
					if remedy.change != "" {
						people.Add(remedy.change)
					}
					job.Elapse(time.Hour)
					seats.Want(t, remedy.want...)
				}, needsItsOutage)
			})
		})
	}
}

func TestALaterRowOfAStreamReplacesTheEarlierOne(t *testing.T) {
	script := `CREATE TABLE moves (id int, seat int)` + topic + `CREATE TABLE seats (seat int PRIMARY KEY, id int)` + database +
		`INSERT INTO seats SELECT seat, id FROM moves`
	streamtest.RunJob(t, sqlJob(t, script), func(job *streamtest.Job) {
		moves := streamtest.ReplaceSource[string](job, "moves")
		seats := streamtest.ReplaceSink[string](job, "seats")
		moves.Add(`{"id": 1, "seat": 5}`, `{"id": 2, "seat": 5}`)
		job.Elapse(time.Hour)
		job.End()
		seats.Want(t, `{"seat":5,"id":2}`)
	})
}

func TestTheRemediesOfAMirrorInGo(t *testing.T) {
	type seated struct{ Seat, Person int }
	type pair = model.KV[int, int]
	version := func(keepsLatest bool, key ...string) func(*model.Pipeline) error {
		return func(p *model.Pipeline) error {
			db, err := sql.Open("pgx", "postgres://localhost:1")
			if err != nil {
				return err
			}
			t.Cleanup(func() { db.Close() })
			moves := transforms.Read(p, sqlio.PollSource[seated](db, sqlio.PollOptions{Table: "moves", Column: "person"}), model.Name("moves"))
			byPerson := transforms.Table(transforms.Map(moves, func(s seated) pair { return model.KVOf(s.Person, s.Seat) }, model.Name("by person")))
			bySeat := transforms.Map(byPerson, func(kv pair) pair { return model.KVOf(kv.Value, kv.Key) }, model.Name("by seat"))
			if keepsLatest {
				bySeat = transforms.LatestRow(bySeat)
			}
			rows := transforms.Map(bySeat, func(kv pair) seated { return seated{kv.Key, kv.Value} }, model.Name("rows"))
			sqlio.Mirror(rows, db, sqlio.MirrorOptions{Table: "seats", Key: key})
			return nil
		}
	}

	for name, remedy := range map[string]struct {
		build func(*model.Pipeline) error
		want  []seated
	}{
		"a longer key": {version(false, "seat", "person"), []seated{{5, 1}, {5, 2}}},
		"LatestRow":    {version(true, "seat"), []seated{{5, 2}}},
	} {
		t.Run(name, func(t *testing.T) {
			streamtest.RunJob(t, version(false, "seat"), func(job *streamtest.Job) {
				moves := streamtest.ReplaceSource[seated](job, "moves")
				seats := streamtest.ReplaceSink[seated](job, "seats")
				moves.Add(seated{5, 1})
				job.Elapse(time.Second)
				moves.Add(seated{5, 2})
				job.Checkpoint()
				job.WantError(collision, func() { job.Elapse(2 * time.Minute) })

				job.Upgrade(remedy.build)
				job.Elapse(time.Hour)
				seats.Want(t, remedy.want...)
			})
		})
	}
}
