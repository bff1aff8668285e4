module hourmark

go 1.27.0
