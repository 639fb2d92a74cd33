package transforms_test

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

type (
	roomReading struct {
		Hour    int
		Room    string
		Degrees float64
	}
	// A roomSetting is the highest permitted reading from its hour on.
	roomSetting roomReading
)

// A thermostat reports the readings that exceed the latest setting of their room.
type thermostat struct{ limit state.Value[float64] }

func (t thermostat) Cells() []state.Cell { return []state.Cell{t.limit} }

func (t thermostat) ProcessLeft(_ context.Context, e *transforms.Keyed[string, roomSetting], _ transforms.Output[string]) error {
	t.limit.Set(e, e.Value.Degrees)
	return nil
}

func (t thermostat) ProcessRight(_ context.Context, e *transforms.Keyed[string, roomReading], out transforms.Output[string]) error {
	if limit, ok := t.limit.Lookup(e); ok && e.Value.Degrees > limit {
		out.Emit(fmt.Sprintf("%s at %d:00: %v is above %v", e.Key, e.Value.Hour, e.Value.Degrees, limit))
	}
	return nil
}

func ExampleCoParDoKeyed() {
	atHour := func(hour int) model.Timestamp { return model.Timestamp(0).Add(time.Duration(hour) * time.Hour) }
	var p model.Pipeline
	settings := transforms.WithTimestamps(
		transforms.Create(&p, roomSetting{12, "cellar", 14}, roomSetting{8, "cellar", 18}),
		func(s roomSetting) model.Timestamp { return atHour(s.Hour) })
	readings := transforms.WithTimestamps(
		transforms.Create(&p, roomReading{12, "cellar", 16}, roomReading{9, "cellar", 19}, roomReading{10, "cellar", 17}),
		func(r roomReading) model.Timestamp { return atHour(r.Hour) })

	// The settings are the left input, so the setting at 12:00 precedes the reading at 12:00.
	alerts := transforms.CoParDoKeyed(
		transforms.OrderByTime(transforms.KeyBy(settings, func(s roomSetting) string { return s.Room }), nil),
		transforms.OrderByTime(transforms.KeyBy(readings, func(r roomReading) string { return r.Room }), nil),
		thermostat{state.NewValue[float64]("limit")})

	transforms.ForEach(alerts, func(alert string) { fmt.Println(alert) })
	if err := direct.Run(context.Background(), &p); err != nil {
		fmt.Println(err)
	}
	// Output:
	// cellar at 9:00: 19 is above 18
	// cellar at 12:00: 16 is above 14
}
