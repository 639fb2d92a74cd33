package transforms

// ArrivalCounts reports whether s shows the value of a key that came last.
func ArrivalCounts[S any](s Side[S]) bool { return s.view.Inputs[0].Newest }
