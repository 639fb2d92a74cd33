// Package scenarios specifies windows, triggers and watermarks through executable scenarios. A scenario lists
// element arrivals, watermark and processing-time advances, and the resulting panes. The tests run the scenarios in
// testdata/scenarios, one file per topic, and those in docs/guide/triggers.md. Each runs on the direct runner, with
// one task and with several, and with and without combiner lifting. Package runnertest runs those of
// testdata/scenarios on any runner.
//
// Scenarios use the format of cockroachdb/datadriven:
//
//	# The window fires when the watermark reaches its end.
//	scenario
//	window fixed 1m
//	add 10s a b
//	watermark 1m
//	----
//	watermark 1m
//	  [0s, 1m) on-time #0 first last: a b
//
// # Settings
//
// The settings come first and configure the aggregation. The defaults match model.WindowingStrategy.
//
//	window fixed 1m | fixed 1m offset 10s | sliding 10s every 2s |
//	       sliding 10s every 2s offset 1s | sessions 1m | global
//	trigger default | never | always | count(3) | processing-time(10s) |
//	        processing-time(10s, align 1m) | synchronized-processing-time |
//	        watermark(early count(1), late always) | repeatedly(...) |
//	        all(..., ...) | any(..., ...) | each(..., ...) | or-finally(..., ...)
//	lateness 1m
//	panes accumulating | discarding | retracting
//	timestamps earliest | latest
//	on-time always
//	closing always
//	may-finish
//	transform group | sum | count | max | join | left-join | cogroup
//	bounded
//
// A trigger is written as its String method prints it. The bounded setting marks the input as bounded. Three further
// window types serve as examples of user-defined windows:
//
//	window sessions 1m touching     adjacent sessions also merge
//	window sessions 1m at-most 5m   sessions do not grow beyond 5m
//	window sessions by-value        the gap is the element's value
//
// A line that starts with "then" adds a second aggregation over the panes of the first. Its key is a constant for "then
// together", the pane's key for "then by-key", and the value for "then by-value". With "then dropped", it aggregates
// the elements that the first aggregation drops. Subsequent settings apply to the second aggregation; without a window
// setting, elements keep their windows. If the second aggregation is a join, the first is applied to each side
// separately.
//
// # Steps
//
//	add 10s a b k:5    add a and b without a key, and 5 with key k, at 10s
//	watermark 1m       advance the watermark to 1m
//	advance 10s        advance processing time by 10s
//	end                end the input
//
// A scenario may have two inputs, named left and right. They are the two sides of a join, and are flattened for any
// other transform:
//
//	add left 10s k:a
//	add right 10s k:x
//	watermark left 1m  advance only this input's watermark
//	end right
//
// All times are relative to the Unix epoch, where processing time also starts.
//
// # Output
//
// Each step that produces results is printed, followed by those results. A pane is printed for each key, with its
// window, timing and index. The word "retracts" before the timing marks a retraction. The timestamp is printed only
// if it is not the window's maximum timestamp. A dropped element is printed with its window and the reason. Results
// of the second aggregation begin with "then".
//
// The panes of a step are ordered by key. Within a key, retractions of merged windows come first.
package scenarios
