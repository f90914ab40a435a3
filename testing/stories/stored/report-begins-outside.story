# The last reading before a period holds at its start, also if a tolerance is too short for it.
# A later reading that is inserted between the two has a finding. Broken limits fail a verification.
add_device site=acme device=truck kind=private
send_late site=acme device=truck stream=air degrees=-4 hours=9 form=influx
send_late site=acme device=truck stream=air degrees=-18 hours=5 form=influx
report site=acme stream=truck/air hours=7 length=4 witness=acme by=acme tolerance=0 required=given
report site=acme stream=truck/air hours=7 length=4 witness=acme by=acme tolerance=3
report site=acme stream=truck/air hours=7 length=4 witness=acme by=acme tolerance=6
send_late site=acme device=truck stream=air degrees=-18 hours=2 form=influx
report site=acme stream=truck/air hours=28 length=0 witness=acme by=acme tolerance=0
send_late site=acme device=truck stream=air degrees=-18 hours=5 form=influx
report site=acme stream=truck/air hours=28 length=0 witness=acme by=acme tolerance=0
