# Private readings from a clock that is ahead get their time of arrival, also for a buyer and in a
# report. The owner learns of them, and of a quota, which drops no private reading.
add_phone site=acme
add_device site=acme device=truck kind=private
send_future site=acme device=truck stream=air degrees=-18 form=senml
send site=acme device=truck stream=air degrees=-18 form=mqtt
send_future site=acme device=truck stream=air degrees=-4 form=line
send_future site=acme device=truck stream=air degrees=-4 form=influx
send_late site=acme device=truck stream=wall degrees=-18 hours=2 form=list
exhaust_quota site=acme device=truck stream=wall degrees=-4
send site=acme device=truck stream=north/bridge/log degrees=-18 form=large
sell site=acme device=truck by=acme
buy site=acme stream=truck/air by=visitor
pass_hours hours=2
report site=acme stream=truck/air hours=1 length=0 witness=acme by=acme
