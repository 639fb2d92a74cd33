package service

import "testing"

func TestOnlyATypingErrorResemblesAColumn(t *testing.T) {
	for names, want := range map[[2]string]bool{
		{"amount", "amuont"}: true, {"amount", "ammount"}: true, {"amount", "amounts"}: true, {"amount", "mount"}: true,
		{"amount", "amount"}: false, {"userid", "userip"}: false, {"note", "name"}: false, {"id", "uid"}: false,
		{"address", "address2"}: false, {"line12", "line21"}: false, {"amount", "amountdue"}: false,
	} {
		if isTypo(names[0], names[1]) != want || isTypo(names[1], names[0]) != want {
			t.Errorf("%q: want %t", names, want)
		}
	}
}
