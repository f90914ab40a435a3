# Imported readings are read, reported, shared, sold, erased and restored like others, and a repeat adds none.
# Scheduled reports have the figures of the model, and no day is sent twice.
add_device site=acme device=truck kind=private
send site=acme device=truck stream=air degrees=-18 form=http
import_file site=acme device=truck stream=air form=csv
import_file site=acme device=truck stream=wall form=influx
import_again site=acme stream=truck/air
report site=acme stream=truck/wall hours=7 length=4 witness=acme by=acme
schedule_reports site=acme stream=truck/air by=acme
invite site=acme company=bolt
share site=acme device=truck with=bolt
sell site=acme device=truck by=acme
buy site=acme stream=truck/wall by=visitor
erase site=acme stream=truck/wall hours=6 by=acme
import_again site=acme stream=truck/wall
import_file site=acme device=truck stream=wall form=jsonl
back_up site=acme by=acme waiting=no
restore site=acme machine=new partners=awaited
import_again site=acme stream=truck/air
