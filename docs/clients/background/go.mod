module hourmark

go 1.20
