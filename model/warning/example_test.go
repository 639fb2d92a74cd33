package warning_test

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/model/warning"
)

var negativeAmount = warning.Define("orders-negative-amount", warning.Changed,
	"An order has a negative amount, which is replaced by 0.",
	"Correct the order in the shop, and send it again.")

func clampAmount(ctx context.Context, shop string, cents int64) int64 {
	if cents < 0 {
		negativeAmount.Report(ctx, shop).Warn("an amount is negative", "shop", shop, "cents", cents)
	}
	return max(0, cents)
}

func Example() {
	fmt.Println(clampAmount(context.Background(), "Lyon", -250))
	// Output: 0
}
