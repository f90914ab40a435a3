# The owner names neither a receiver nor a case, and hears of each sensor that fails quietly.
add_phone site=acme
fall_silent site=acme
lose_token site=acme
warm_one_probe site=acme
schedule_later_sensor site=acme to=auditor
