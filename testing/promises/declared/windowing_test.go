package declared

// What 15d1c06 offered in package windowing.

import (
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
	"time"
)

var _ windowing.Days
var _ func(_ windowing.Days, dst []model.Window, t model.Timestamp) []model.Window = windowing.Days.AssignWindows
var _ func(_ windowing.Days, t model.Timestamp) model.Window = windowing.Days.Slice
var _ func(_ windowing.Days, dst []model.Window, s model.Window) []model.Window = windowing.Days.SliceWindows
var _ func(_ windowing.Days, dst []model.Window, w model.Window) []model.Window = windowing.Days.WindowSlices
var _ func(windowing.Days) error = windowing.Days.Validate
var _ func(windowing.Days) string = windowing.Days.String
var _ = func(a, b windowing.Days) bool { return a == b }
var _ = func(x windowing.Days) windowing.Days {
	var f0 *time.Location = x.Zone
	return windowing.Days{Zone: f0}
}
var _ windowing.Fixed
var _ func(_ windowing.Fixed, dst []model.Window, t model.Timestamp) []model.Window = windowing.Fixed.AssignWindows
var _ func(windowing.Fixed) error = windowing.Fixed.Validate
var _ func(windowing.Fixed) string = windowing.Fixed.String
var _ func(_ windowing.Fixed, t model.Timestamp) model.Window = windowing.Fixed.Slice
var _ func(_ windowing.Fixed, dst []model.Window, s model.Window) []model.Window = windowing.Fixed.SliceWindows
var _ func(_ windowing.Fixed, dst []model.Window, w model.Window) []model.Window = windowing.Fixed.WindowSlices
var _ = func(a, b windowing.Fixed) bool { return a == b }
var _ = func(x windowing.Fixed) windowing.Fixed {
	var f0 time.Duration = x.Size
	var f1 time.Duration = x.Offset
	return windowing.Fixed{Size: f0, Offset: f1}
}
var _ windowing.Global
var _ func(_ windowing.Global, dst []model.Window, _ model.Timestamp) []model.Window = windowing.Global.AssignWindows
var _ func(windowing.Global) error = windowing.Global.Validate
var _ func(windowing.Global) string = windowing.Global.String
var _ func(windowing.Global, model.Timestamp) model.Window = windowing.Global.Slice
var _ func(_ windowing.Global, dst []model.Window, s model.Window) []model.Window = windowing.Global.SliceWindows
var _ func(_ windowing.Global, dst []model.Window, w model.Window) []model.Window = windowing.Global.WindowSlices
var _ func(windows []model.Window, into []model.Window) = windowing.MergeOverlapping
var _ windowing.Months
var _ func(_ windowing.Months, dst []model.Window, t model.Timestamp) []model.Window = windowing.Months.AssignWindows
var _ func(_ windowing.Months, t model.Timestamp) model.Window = windowing.Months.Slice
var _ func(_ windowing.Months, dst []model.Window, s model.Window) []model.Window = windowing.Months.SliceWindows
var _ func(_ windowing.Months, dst []model.Window, w model.Window) []model.Window = windowing.Months.WindowSlices
var _ func(windowing.Months) error = windowing.Months.Validate
var _ func(windowing.Months) string = windowing.Months.String
var _ = func(a, b windowing.Months) bool { return a == b }
var _ = func(x windowing.Months) windowing.Months {
	var f0 *time.Location = x.Zone
	return windowing.Months{Zone: f0}
}
var _ windowing.Sessions
var _ func(_ windowing.Sessions, dst []model.Window, t model.Timestamp) []model.Window = windowing.Sessions.AssignWindows
var _ func(windowing.Sessions) error = windowing.Sessions.Validate
var _ func(windowing.Sessions) string = windowing.Sessions.String
var _ func(_ windowing.Sessions, windows []model.Window, into []model.Window) = windowing.Sessions.MergeWindows
var _ func(windowing.Sessions) = windowing.Sessions.MergesOverlapping
var _ = func(a, b windowing.Sessions) bool { return a == b }
var _ = func(x windowing.Sessions) windowing.Sessions {
	var f0 time.Duration = x.Gap
	return windowing.Sessions{Gap: f0}
}
var _ windowing.Sliding
var _ func(_ windowing.Sliding, dst []model.Window, t model.Timestamp) []model.Window = windowing.Sliding.AssignWindows
var _ func(windowing.Sliding) error = windowing.Sliding.Validate
var _ func(windowing.Sliding) string = windowing.Sliding.String
var _ func(_ windowing.Sliding, t model.Timestamp) model.Window = windowing.Sliding.Slice
var _ func(_ windowing.Sliding, dst []model.Window, slice model.Window) []model.Window = windowing.Sliding.SliceWindows
var _ func(_ windowing.Sliding, dst []model.Window, w model.Window) []model.Window = windowing.Sliding.WindowSlices
var _ = func(a, b windowing.Sliding) bool { return a == b }
var _ = func(x windowing.Sliding) windowing.Sliding {
	var f0 time.Duration = x.Size
	var f1 time.Duration = x.Every
	var f2 time.Duration = x.Offset
	return windowing.Sliding{Size: f0, Every: f1, Offset: f2}
}
var _ windowing.Weeks
var _ func(_ windowing.Weeks, dst []model.Window, t model.Timestamp) []model.Window = windowing.Weeks.AssignWindows
var _ func(_ windowing.Weeks, t model.Timestamp) model.Window = windowing.Weeks.Slice
var _ func(_ windowing.Weeks, dst []model.Window, s model.Window) []model.Window = windowing.Weeks.SliceWindows
var _ func(_ windowing.Weeks, dst []model.Window, w model.Window) []model.Window = windowing.Weeks.WindowSlices
var _ func(windowing.Weeks) error = windowing.Weeks.Validate
var _ func(windowing.Weeks) string = windowing.Weeks.String
var _ = func(a, b windowing.Weeks) bool { return a == b }
var _ = func(x windowing.Weeks) windowing.Weeks {
	var f0 *time.Location = x.Zone
	return windowing.Weeks{Zone: f0}
}
