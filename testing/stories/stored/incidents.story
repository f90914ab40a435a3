# Each excursion is one incident: across kills, an edit, a pause and a restore. An erasure takes its peak.
# The rule names no receiver, and reaches one that is added later.
add_device site=acme device=freezer kind=private
add_alarm site=acme device=freezer recovery=given to=omitted by=acme
add_phone site=acme
swing site=acme device=freezer degrees=3 form=http kill=yes
swing site=acme device=freezer degrees=9 form=mqtt kill=no
change_alarm site=acme device=freezer change=limit kill=no
acknowledge site=acme device=freezer incident=0 by=acme kill=yes
swing site=acme device=freezer degrees=-18 form=http kill=yes
change_alarm site=acme device=freezer change=pause kill=no
swing site=acme device=freezer degrees=5 form=http kill=no
acknowledge site=acme device=freezer incident=0 by=acme kill=no
back_up site=acme by=acme waiting=no
swing site=acme device=freezer degrees=-18 form=http kill=no
restore site=acme machine=new partners=awaited
forget_sensor site=acme device=freezer
change_alarm site=acme device=freezer change=reminders kill=no
swing site=acme device=freezer degrees=3 form=http kill=no
erase site=acme stream=freezer/cold hours=1 by=acme
